"""The checks of a kubeadm migration: before a node joins, leaves or takes over the VIP."""

import asyncio
from functools import cached_property

from talos_stacks.clients.talos import https
from talos_stacks.clients.talos.pool import has_talos
from talos_stacks.core import progress
from talos_stacks.core.concurrency import Once
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.cluster import wait_to_join
from talos_stacks.lifecycle.health.polling import poll_until, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.health.vip import find_vip_holder
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import KubeadmNode, Node
lazy from talos_stacks.lifecycle.kubeadm_removal.successors import wait_until_interoperable

from .context import RolloutContext, RolloutPart
from .etcd_backup import back_up_etcd
lazy from .migration_checks import SuccessorGate, reject_reverted_nodes, repeat_preflight, require_preflight

_RELEASE_HINT = (
    "run `sudo systemctl stop keepalived` on that node, or move kube-vip's manifest out of /etc/kubernetes/manifests;"
    " the Talos nodes then take over the VIP at once"
)
_ENDPOINT_SAMPLES = 10
_READY_FOR_TRAFFIC = "its API server is ready; if you removed this address from a load balancer, add it again"


class MigrationGates(RolloutPart):
    """Runs the checks of one update. The preflight and the check for reverted nodes run only once."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        kubeadm_nodes = self._topology.kubeadm.nodes if self._topology.kubeadm else ()
        self._removed = [node for node in kubeadm_nodes if node.name in self._state.removed_kubeadm_nodes]
        self._kubeadm_addresses = [str(node.address) for node in self._control_planes if not has_talos(node)]
        self.check_no_node_reverted = Once(self._check_no_node_reverted)
        """Raises ``pulumi.RunError`` if a removed kubeadm node is back in the cluster."""
        self.start = Once(self._start)

    @cached_property
    def successors(self) -> SuccessorGate:
        assert self._topology.migration  # noqa: S101 - callers check that
        return SuccessorGate(self._context, self._topology.migration)

    async def wait_until_can_join(self, node: Node) -> None:
        """Call `start`, and prepare the node's step. For a control plane, first wait until every etcd member votes."""
        if node.is_controlplane:
            await wait_to_join(node, self._control_planes, await self._credentials(), wait_options=self._wait_options)
        await self.start()
        old = self._topology.migration.replaced_by(node) if self._topology.migration else None
        if old and old.address != node.address and old not in self._removed:
            await self._prepare_step(node, old)

    async def wait_until_can_remove(self, name: str) -> None:
        """Call `start`, wait for the nodes before the successor of this kubeadm machine, and prepare its step."""
        await self.start()
        migration = self._topology.migration
        assert migration  # noqa: S101 - only a migration removes kubeadm machines
        node = next(node for node in migration.now if node.replaces == name)
        old = next(old for old in migration.kubeadm.nodes if old.name == name)
        await self.successors.wait_for_earlier(node)
        await self._prepare_step(node, old)
        await self.warn_if_endpoint_is_lost(name)

    async def wait_for_vip_release(self, node: Node) -> None:
        """Wait until keepalived or kube-vip releases the VIP: two owners are worse than none. Raises NotReady."""
        vip, addresses = str(self._topology.network.vip), self._kubeadm_addresses
        reported: set[str] = set()

        async def find_holder() -> Unmet | None:
            holder = await find_vip_holder(vip, addresses)
            if holder is None:
                return None
            if holder not in reported:
                reported.add(holder)
                self._wait_options.report(progress.notice(node, f"{holder} holds {vip}; {_RELEASE_HINT}"))
            return Unmet(f"{holder} holds {vip}", _RELEASE_HINT, f"keepalived to release {vip} (or kube-vip)")

        await poll_until(node, find_holder, self._wait_options)

    async def warn_if_endpoint_is_lost(self, name: str) -> None:
        """Warn before the last kubeadm control plane leaves, unless the endpoint is seen to lead elsewhere too.

        This is no error, because a load balancer may send all connections of one client to the same server.
        """
        migration, endpoint = self._topology.migration, self._topology.endpoint
        last = migration.replaced_by(migration.order[-1]) if migration else None
        if last is None or last.name != name or not last.is_controlplane or self._topology.network.vip:
            return
        own = await https.certificate(str(last.address), KUBERNETES_API_PORT)
        samples = (https.certificate(endpoint.host, endpoint.port) for _ in range(_ENDPOINT_SAMPLES))
        if set(await asyncio.gather(*samples)) <= {own, None}:
            warn(
                self._wait_options.report,
                f"{name}: no other API server answered at {endpoint.url}; before this machine is powered off, add the"
                " Talos nodes to your load balancer, or interrupt this run and add `network.vip` if keepalived holds"
                " the address",
            )

    async def wait_until_serving(self, node: Node) -> None:
        """Wait until a control plane that reused a kubeadm node's address serves like the others. Raises NotReady.

        One with a new address is instead compared with the node it replaces, right before that node is removed.
        """

        async def find_reference() -> NodeRef | Unmet:
            views = await etcd.views(client_pool, self._control_planes)
            if others := [view for view in views if view.up and view.address != str(node.address)]:
                return NodeRef.of(min(others, key=has_talos))
            return Unmet("none is up", "restore etcd quorum first", "another control plane to compare the node with")

        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            reference = await poll_until(node, find_reference, self._wait_options)
            await wait_until_interoperable(reference, NodeRef.of(node), client_pool, self._wait_options)
        self._wait_options.report(progress.notice(node, _READY_FOR_TRAFFIC))

    async def _prepare_step(self, node: Node, old: KubeadmNode) -> None:
        """Save the old Node's labels, and repeat the preflight checks whose results can have changed since."""
        if await self.successors.save_labels(node, old):  # Without its Node, the machine has nothing left to lose.
            await repeat_preflight(self._context, old, self.successors.api_servers(node))

    async def _check_no_node_reverted(self) -> None:
        if self._removed:
            await reject_reverted_nodes(self._removed, self._control_planes, await self._credentials())

    async def _start(self) -> None:
        """Run the preflight, unless an earlier update passed it, and take an etcd snapshot.

        Raises ``pulumi.RunError`` with all preflight findings, NotReady, KubernetesError and SnapshotError.
        """
        await self.check_no_node_reverted()
        kubeadm_first = [NodeRef.of(node) for node in sorted(self._control_planes, key=has_talos)]
        credentials = await self._credentials()
        async with require_preflight(self._context, kubeadm_first):
            await back_up_etcd(
                self._topology, self._control_planes, credentials, self._wait_options, before="migration"
            )
