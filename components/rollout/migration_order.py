"""The order of a run that takes over a kubeadm cluster: each machine joins, and the one that it replaces goes."""

import asyncio
from collections.abc import Iterator, Sequence

import pulumi

from talos_stacks.topology import KubeadmNode, Move, Node, Topology

from ..resources.node import Departure, control_planes
from .dependencies import Dependencies


class Takeover:
    """Owns the departures, and what waits for what. It stands in for the ``Order`` of a cluster that is Talos's.

    A control plane waits for all before it, a worker for the control planes and for the worker that is as far before it
    as many change at once. A machine that joined in an earlier run does so too: its changes come in its turn.
    """

    departures: list[pulumi.Resource]
    """Those that are registered."""

    def __init__(self, topology: Topology, move: Move) -> None:
        """Register nothing yet."""
        self._topology, self._move = topology, move
        self._there: list[Node | KubeadmNode] = list(move.control_planes)
        self._planes: list[pulumi.Resource] = []
        self._workers: list[pulumi.Resource] = []
        self.departures = []
        self._before: dict[str, list[pulumi.Resource]] = {}
        self._freed: dict[str, asyncio.Future[pulumi.Resource]] = {}

    def leaving(self, node: Node) -> Sequence[pulumi.Input[pulumi.Resource]]:
        """Return what must be done before the machine of a node is made: the departure of one that has its address.

        It is registered by ``joining``, which the machines come before.
        """
        old = self._move.replaced_by(node)
        if old is None or old.address != node.address:
            return ()
        self._freed[node.name] = asyncio.get_running_loop().create_future()
        return (self._freed[node.name],)

    def joining(self, options: pulumi.ResourceOptions) -> Iterator[Node]:
        """Yield the nodes in their order. Register each, and tell ``has_joined``, before the next is taken.

        ``options`` are those of each departure.
        """
        self._options = options
        for node in self._move.now:
            at_once = 1 if node.is_controlplane else self._topology.rollout.workers_at_once
            self._before[node.name] = [*self._planes, *self._workers[: max(0, len(self._workers) - at_once + 1)]]
            old = self._move.replaced_by(node)
            if old and old.address == node.address:
                self._before[node.name].append(self._departure(old, node, self._before[node.name]))
                self._freed[node.name].set_result(self._before[node.name][-1])
            yield node

    def has_joined(self, node: Node, applied: pulumi.Resource) -> None:
        """Let the machine go that a node replaces, after its configuration is ``applied`` and it serves."""
        done, old = applied, self._move.replaced_by(node)
        if node.is_controlplane:
            self._there.append(node)
        if old and old.address != node.address:
            done = self._departure(old, node, [applied])
        (self._planes if node.is_controlplane else self._workers).append(done)

    def release(self, node: Node, *earlier: pulumi.Resource) -> Dependencies:
        """Return what a release depends on."""
        return [*earlier, *self._before[node.name]]

    configuration = release

    def _departure(self, old: KubeadmNode, successor: Node, after: list[pulumi.Resource]) -> Departure:
        planes = control_planes(each for each in self._there if each != old)
        if old in self._there:
            self._there.remove(old)
        options = pulumi.ResourceOptions.merge(self._options, pulumi.ResourceOptions(depends_on=after))
        self.departures.append(departure := Departure(self._topology, old, successor, planes, options))
        return departure
