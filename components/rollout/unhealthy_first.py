"""The machines of sick workers are registered before those of healthy ones: more memory may be what mends them.

A healthy one waits for the sick in its gate too. But there it holds one of the engine's few steps at a time
(`--parallel`), and enough of them would leave none for the sick: docs/adr/0002.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence

import pulumi

from talos_stacks.topology import Node

from ..nodes.base import ProvisionedNode
from .hooks import Rollout
from .scheduler import LATE


class SickFirst:
    """Owns the one look at the workers that this takes. A preview asks no machine."""

    def __init__(self, rollout: Rollout, recorded: Collection[str]) -> None:
        """``recorded`` are the nodes whose machines the platform has made already, and may change."""
        self._rollout = rollout
        self._recorded = recorded
        self._machines: Mapping[str, ProvisionedNode] = {}
        self._workers: list[Node] = []
        self._sick: asyncio.Task[frozenset[str]] | None = None

    def machines_are(self, machines: Mapping[str, ProvisionedNode]) -> None:
        """Name what is waited for, by node."""
        self._machines = machines

    def before(self, node: Node) -> pulumi.Input[Sequence[pulumi.Resource]]:
        """Return what a machine depends on: nothing, and for a healthy worker that is known after the sick only."""
        if pulumi.runtime.is_dry_run() or node.is_controlplane or node.name not in self._recorded:
            return []
        self._workers.append(node)
        return pulumi.Output.from_input(self._after_the_sick(node))

    async def _after_the_sick(self, node: Node) -> Sequence[pulumi.Resource]:
        self._sick = self._sick or asyncio.create_task(self._rollout.sick_among(self._workers))
        sick = await asyncio.shield(self._sick)
        if node.name not in sick:
            made = (each.urn.future() for name in sick for each in self._machines[name].resources)
            # A head start is enough; a longer wait could be for a drain that needs the others' change.
            await asyncio.wait([asyncio.gather(*made, return_exceptions=True)], timeout=LATE)
        return []
