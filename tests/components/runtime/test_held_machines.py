"""A program that fails while it holds machines lets the servers of their hooks start first."""

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

from talos_stacks.components.runtime import registry


async def test_machines_fail_only_once_every_hook_is_registered(monkeypatch):
    """Their error ends the run, and gRPC crashes the process if the SDK stops a server that is starting."""
    starts, endings, seen = [], [], []

    def register(_):
        starts.append(asyncio.create_task(asyncio.sleep(0)))
        return starts[-1]

    def fail(error):
        seen.append((error, [start.done() for start in starts]))

    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", register)
    monkeypatch.setattr(registry, "when_program_returns", endings.append)
    registry.HeldMachines().machines[Mock()] = registry.HeldMachine(None, SimpleNamespace(fail=fail))
    endings[0](error := ValueError("the topology is invalid"))
    assert seen == [(error, [True] * 4)]
