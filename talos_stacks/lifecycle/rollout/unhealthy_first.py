"""Unhealthy nodes change before the healthy nodes of their role.

The change may be what repairs the node, and a healthy node would wait for it in vain. A control plane that has not
joined counts as unhealthy, because each additional vote makes the next step safer.
"""

from collections.abc import Collection, Iterable, Sequence

from talos_stacks.core.once import Once
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.topology import MachineType, Node

HEAD_START = 15
"""Seconds that a node waits for its predecessors. They may need the Pulumi step that it occupies."""


class HealthSurvey:
    """Caches which nodes are unhealthy. It probes the nodes of a role when that role is first needed."""

    def __init__(self, probe: HealthProbe, nodes: Iterable[Node]) -> None:
        self._probe = probe
        self._nodes = tuple(nodes)
        self._results: dict[MachineType, Once[frozenset[str]]] = {}

    async def unhealthy(self, role: MachineType) -> frozenset[str]:
        """Return the names of the unhealthy nodes of a role."""
        if role not in self._results:
            self._results[role] = Once(lambda: self._probe.find_unhealthy(self._nodes_of(role)))
        return await self._results[role]()

    async def is_unhealthy(self, node: Node) -> bool:
        """Return whether the node was unhealthy when its role was probed."""
        return node.name in await self.unhealthy(node.machine_type)

    async def predecessors_of(self, node: Node, interrupted: Collection[str] = ()) -> list[frozenset[str]]:
        """Return the groups of nodes that go before this one, in order. ``interrupted`` may name nodes of any role.

        Nodes with an interrupted upgrade follow the unhealthy ones. They are already drained, so their pods may be the
        ones that a disruption budget is missing.
        """
        unhealthy = await self.unhealthy(node.machine_type)
        if node.name in unhealthy:
            return []
        peers = frozenset(peer.name for peer in self._nodes_of(node.machine_type))
        return [unhealthy] if node.name in interrupted else [unhealthy, peers.intersection(interrupted)]

    def refresh(self, role: MachineType) -> None:
        """Discard the result for a role, so that the next query probes its nodes again."""
        self._results.pop(role, None)

    def _nodes_of(self, role: MachineType) -> Sequence[Node]:
        return [node for node in self._nodes if node.machine_type == role]
