"""Fixtures for the rollout tests."""

from unittest.mock import AsyncMock

import pulumi
import pytest

from tests.components.rollout.support import FakeProbe
from tests.reports import request_report


@pytest.fixture
def hooks_without_engine(monkeypatch):
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)


@pytest.fixture
async def probe(hooks_without_engine, monkeypatch, tmp_path):
    """A fake probe. Hooks can be created without a Pulumi engine while it is in use."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # All clusters here have one CA, and would share a lock.
    for gate in ("gates.HardwareGate", "gates.EffectGate"):  # they query nodes, and have tests of their own
        monkeypatch.setattr(f"talos_stacks.components.rollout.{gate}", lambda *_: AsyncMock())
    preparation = "talos_stacks.components.rollout.preparation.Preparation"
    monkeypatch.setattr(f"{preparation}.interrupted", AsyncMock(return_value=[]))  # It reads the Nodes.
    monkeypatch.setattr(f"{preparation}._check_drains", AsyncMock())
    return FakeProbe()


@pytest.fixture
async def stack(empty_memory, hooks_without_engine, monkeypatch, tmp_path):
    """A stack in memory that the test has yet to deploy."""
    from tests.components.rollout.memory_stack import MemoryStack

    pulumi.runtime.settings.reset_options()
    request_report(tmp_path, monkeypatch)
    stack = MemoryStack(empty_memory)
    for level, messages in stack.log.items():
        monkeypatch.setattr(pulumi.log, level, lambda line, to=messages, **_: to.append(line))
    return stack
