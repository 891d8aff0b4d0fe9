"""The health queries behind the rollout's gates."""

import contextlib
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence

import pulumi

from talos_stacks.clients.talos import Credentials, etcd
from talos_stacks.clients.talos.cluster import wait_cluster, wait_member, wait_others
from talos_stacks.clients.talos.conditions import ANSWERS, READY, WORKER, control_plane, unless_in_maintenance
from talos_stacks.clients.talos.polling import Pace, Patience, not_ready, wait, wait_for_answer
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.quorum import Decision, Step
from talos_stacks.topology import KubeadmNode, Node, Topology

GetCredentials = Callable[[], Awaitable[Credentials]]
"""Returns the os:admin credentials, once Pulumi has resolved them."""

QUICK_PROBE = Patience(timeout=5)
"""For querying the current state of a node, as opposed to waiting for a change."""
_ETCD_QUERY_TIMEOUT = 20
"""Seconds for the control planes to report whether they run etcd. This leaves each call its usual timeout."""


class HealthProbe:
    """Queries and waits for node health. Each ``wait_`` method raises NotReady after ``rollout.timeout``."""

    def __init__(
        self, topology: Topology, leaving: Sequence[Node | KubeadmNode], credentials: GetCredentials, patience: Patience
    ) -> None:
        """``leaving`` are control planes that are still etcd members, but are removed in this update."""
        self._topology = topology
        self._leaving = leaving
        self._members = (*topology.controlplanes, *leaving)
        self._credentials = credentials
        self._patience = patience
        self._shared_pool: contextlib.AbstractAsyncContextManager[Fleet] | None = None

    async def etcd_exists(self) -> bool | None:
        """Return whether any control plane runs etcd, or None if none does and some did not respond."""
        patience = Patience(timeout=min(_ETCD_QUERY_TIMEOUT, self._patience.timeout))
        return (await etcd.existence(self._members, await self._credentials(), patience=patience)).yes

    async def is_configured(self, node: Node) -> bool:
        """Return whether the node accepts this cluster's credentials right now."""
        async with QUICK_PROBE.fleet(await self._credentials()) as fleet:
            return await ANSWERS.unmet(fleet, node) is None

    async def find_unhealthy(self, nodes: Sequence[Node]) -> frozenset[str]:
        """Return the names of the nodes that are unhealthy now.

        Unhealthy nodes skip gates, so a slow node must not count. Each suspect gets one more try with a long timeout.
        """
        conditions = {"controlplane": control_plane(), "worker": (unless_in_maintenance(*WORKER),)}
        checks = [(node, conditions[node.machine_type]) for node in nodes]
        credentials = await self._credentials()
        suspects = await not_ready(checks, credentials, patience=QUICK_PROBE)
        rechecks = [(node, checked) for node, checked in checks if node.name in suspects]
        one_try = Patience(timeout=self._patience.timeout, attempts=1, pace=Pace(first=math.inf))
        return frozenset(await not_ready(rechecks, credentials, patience=one_try))

    async def wait_for_response(self, node: Node) -> bool:
        """Wait until the node responds, and return whether it is in maintenance mode.

        The Talos provider would wait for the node too, but without logging why.
        """
        return await wait_for_answer(node, await self._credentials(), patience=self._patience)

    async def wait_for_quorum(self, node: Node) -> Decision:
        """Wait until etcd would keep quorum without this control plane."""
        return await etcd.wait_until_it_may(
            Step.GOES_DOWN,
            node,
            self._members,
            await self._credentials(),
            patience=self._patience,
            accept_loss=self._topology.rollout.accept_quorum_loss,
        )

    async def wait_until_safe_to_reboot(self, node: Node) -> None:
        """Wait for the quorum check if the node is a control plane, and warn if other control planes do not vote."""
        if node.is_controlplane and (decision := await self.wait_for_quorum(node)).lacking:
            pulumi.log.warn(f"{node.name} goes down with reduced etcd fault tolerance: {decision.words}")

    async def wait_for_control_planes(self, node: Node) -> None:
        """Wait until all control planes other than ``node`` are healthy."""
        credentials, control_planes = await self._credentials(), self._topology.controlplanes
        if node.is_controlplane:
            await wait_others(node, control_planes, credentials, patience=self._patience, leaving=self._leaving)
            return
        # Workers share one pool, because each new pool makes every control plane sign an admin certificate.
        self._shared_pool = self._shared_pool or self._patience.fleet(credentials)
        async with self._shared_pool as fleet:
            patience = self._patience.over(fleet)
            await wait_others(node, control_planes, credentials, patience=patience, leaving=self._leaving)

    async def wait_for_workers(self, workers: Iterable[Node]) -> None:
        """Wait until each worker is healthy or in maintenance mode."""
        checks = [(worker, [unless_in_maintenance(*WORKER)]) for worker in workers]
        await wait(checks, await self._credentials(), patience=self._patience)

    async def wait_until_healthy(self, node: Node) -> None:
        """Wait until the node is healthy. A control plane must also be a voting etcd member."""
        credentials, patience = await self._credentials(), self._patience
        if node.is_controlplane:
            await wait_member(node, self._topology.controlplanes, credentials, patience=patience, leaving=self._leaving)
        else:
            await wait([(node, WORKER)], credentials, patience=patience)

    async def wait_until_ready(self, node: Node) -> None:
        """Wait until Talos reports the machine as ready, which requires a Ready Node."""
        await wait([(node, [READY])], await self._credentials(), patience=self._patience)

    async def wait_for_cluster(self) -> None:
        """Wait until every node is healthy and every control plane votes."""
        topology, credentials = self._topology, await self._credentials()
        kubeadm = topology.move.control_planes if topology.move else ()
        await wait_cluster(
            topology.controlplanes, topology.workers, credentials, patience=self._patience, leaving=kubeadm
        )
