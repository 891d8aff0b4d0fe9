"""Whole updates from one commit to another, with a state that lasts between them."""

import asyncio
import tempfile
from functools import lru_cache
from pathlib import Path
from unittest.mock import AsyncMock

import pulumi
from talos_stacks.components.rollout import gates

from talos_stacks.lifecycle.rollout import outcome
from tests.components.rollout.memory_updates import Stack
from tests.search.memory.cluster import add_application, in_service
from tests.search.memory.world import Effect, Trial

_GATES_FOR_DEVICES = (
    (gates, gates.HardwareGate),
    (gates, gates.EffectGate),
    (outcome, outcome.EffectCheck),
)
"""These are turned off, because the machines in memory lack the disks and links that the configs name."""


@lru_cache(maxsize=64)
def _plan(commit):
    with tempfile.TemporaryDirectory() as patches:
        return commit.plan(Path(patches))


class WholeUpdates:
    """A deployed commit. ``rollout_plan`` is what the last update has shown before it began."""

    def __init__(self, world, commit):
        self._world = world
        self.stack = Stack(world.memory, _plan(commit))
        self.rollout_plan = None
        add_application(world.memory)
        for module, gate in _GATES_FOR_DEVICES:
            world.monkeypatch.setattr(module, gate.__name__, lambda *_, gate=gate: AsyncMock(gate))

    def has_outdated_blank_machine(self, commit):
        """Return whether a machine that has yet to join has another image on its disk than the files name."""
        schematics = _plan(commit).schematics
        machines = self._world.memory.machines
        blank = (machines[name] for name in machines.keys() & schematics.keys() - self.stack.state.nodes.keys())
        return any((it.version, it.schematic) != (commit.talos, schematics[it.name].id) for it in blank)

    def trial(self, commit):
        plan, memory, stack = _plan(commit), self._world.memory, self.stack

        async def up():
            stack.interrupt = asyncio.Event()  # Each run has its own event loop.
            outcome = await stack.up(plan)
            self.rollout_plan = outcome.plan
            if not outcome.is_success:
                raise pulumi.RunError(outcome.summary)

        def has_files(node):
            def is_there():
                machine = memory[node.name]
                actual = (machine.config, machine.staged_config, machine.version, stack.sizes[node.name])
                return actual == (plan.final_config(node).text, "", commit.talos, commit.memory)

            return Effect(f"{node.name} has what the files say", is_there)

        names = {node.name for node in plan.topology.nodes}
        has_nodes = Effect("Kubernetes has the Nodes of the files", lambda: memory.kubernetes.nodes.keys() == names)
        effects = [*map(has_files, plan.topology.nodes), has_nodes, *in_service(memory, *sorted(names))]
        return Trial(self._world.hooks(up), effects)
