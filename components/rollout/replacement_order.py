"""Order the replacements of an update. The removal of a node takes no rollout slot, so it must not overlap with others.

Replaced nodes that are already down rejoin first. Within a group, the other machines change next, then the healthy
nodes are replaced, as many at a time as the group allows, and then its upgrades and configs follow.
"""

import asyncio
from collections.abc import Collection, Mapping

import pulumi

from talos_stacks.core.concurrency import Once
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from .hooks import Rollout
from .registry import wait_for_steps

Steps = Mapping[str, pulumi.Resource]
"""The resource of each node whose step ends the node's replacement."""


class ReplacementOrder:
    """The waits that keep replacements apart from other changes. Without a replacement, none of them waits."""

    def __init__(self, topology: Topology, rollout: Rollout, state: DeployedState, replaced: Collection[str]) -> None:
        self._order = RolloutOrder.of(topology)
        self._rollout = rollout
        self._nodes = [state.on_old_machine(node) for node in topology.nodes if node.name in replaced]
        self.names = frozenset(node.name for node in self._nodes)
        """The nodes that this update removes, and that then rejoin."""
        self._down = Once(self._find_down)

    async def is_down(self, node: Node) -> bool:
        """Return whether a node is replaced, and was unhealthy or blank before that. It waits for no other worker."""
        return node.name in self.names and node.name in await self._down()

    async def wait_before_machine(self, node: Node, steps: Steps) -> None:
        """Wait until the machine of a worker may be changed or replaced. Call this unless the worker `is_down`."""
        await self._wait_for_down_workers(steps)
        if node.name in self.names:
            await self.wait_for_other_machines(node)
            earlier = [name for name in self._order.peers_before(node.name) if name in self.names]
            finished = len(earlier) + 1 - self._order.group_of(node.name).limit
            await wait_for_steps(steps[name] for name in earlier[: max(finished, 0)] if name in steps)

    async def wait_for_other_machines(self, node: Node) -> None:
        """Hold back the replacement of a healthy node until the machines that stay in its group have changed."""
        if node.name in self.names and not await self.is_down(node):
            machines = self._rollout.registry.machines
            staying = self._order.group_of(node.name).roles.keys() - self.names
            await wait_for_steps(
                resource for name in staying & machines.keys() for resource in machines[name].resources
            )

    async def wait_before_change(self, node: Node, steps: Steps) -> None:
        """Hold back the upgrade or config of a healthy worker until the replaced nodes of its group have rejoined."""
        if self.names and node.name not in self.names and not await self._rollout.goes_first(node):
            await self._wait_for_down_workers(steps)
            peers = self.names.intersection(self._order.group_of(node.name).roles)
            await wait_for_steps(steps[name] for name in peers & steps.keys())

    async def _wait_for_down_workers(self, steps: Steps) -> None:
        """Another worker would wait for the health checks in the slot that these need in order to join."""
        workers = [node.name for node in self._nodes if not node.is_controlplane and await self.is_down(node)]
        await wait_for_steps(steps[name] for name in workers if name in steps)

    async def _find_down(self) -> frozenset[str]:
        """Probe once, so that no two nodes can wait for each other."""
        probe = self._rollout.probe
        configured = await asyncio.gather(*map(probe.is_configured, self._nodes))
        blank = (node.name for node, is_configured in zip(self._nodes, configured, strict=True) if not is_configured)
        return (await probe.find_unhealthy(self._nodes)).union(blank)
