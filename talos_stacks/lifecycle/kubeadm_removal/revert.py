"""Return kubeadm machines to service after a removal that did not finish, and name what only the operator can undo."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.openstack import Cloud
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE, Report, WaitOptions, warn
from talos_stacks.lifecycle.health.vip import find_vip_holder
from talos_stacks.lifecycle.kubeadm_removal.machine import (
    REMOVAL,
    PoolMember,
    ServerNetwork,
    has_unfinished_removal,
    listening_services,
    recorded_members,
)
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import any_api, lift_own_cordon, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload import store
from talos_stacks.platforms.clients import UntrustedError, platform_client
from talos_stacks.state import StateIndex
from talos_stacks.topology import KubeadmNode, Topology

_REJOIN = "to go back, reinstall the machine and join it again (docs/how-to/migrate-from-kubeadm.md#go-back)"
_RETRY = "then run `talos-stacks recover`"


@dataclass(frozen=True, repr=False)
class RemovalRevert:
    """Undoes unfinished removals. The caller must hold the stack's lock.

    ``cloud`` is the OpenStack login, if there is one, and ``state`` has the server that may be trusted with it.
    """

    topology: Topology
    credentials: Credentials
    report: Report
    cloud: Cloud | None = None
    state: StateIndex = field(default_factory=StateIndex)

    async def run(self, staying: Sequence[KubeadmNode], resumable: Sequence[KubeadmNode] = ()) -> list[str]:
        """Return the machines to service. Warn about each problem that remains, and return those problems.

        The next update would still remove the ``resumable`` machines, so one that is already down is left as it is.
        """
        problems = await self._find_vip_problems(staying)
        try:
            async with any_api(self._control_planes, self.credentials, COMMAND_PROBE) as api:
                addresses = {old.name: str(old.address) for old in (*staying, *resumable)}
                found = nodes.match(addresses, [node for node in await nodes.nodes(api) if node.is_foreign])
                problems += [f"{old.name} has no Node; {_REJOIN}" for old in staying if old.name not in found]
                for old in (*staying, *resumable):
                    if old.name in found and has_unfinished_removal(found[old.name]):
                        try:
                            await self._restore(api, old, found[old.name], is_resumable=old in resumable)
                        except OperationError as error:
                            problems.append(str(error))
        except (NotReady, KubernetesError) as error:
            problems.append(f"kubeadm nodes may still be cordoned or out of the load balancer: {error}; {_RETRY}")
        for problem in problems:
            warn(self.report, problem)
        return problems

    async def forget_workloads(self, successor: str) -> None:
        """Remove the records of the workloads that a successor would have to run again, once it has been reset.

        No update may follow that removes them. Without a kubeadm Node there is no way back, so the records stay.
        """

        async def forget(api: Client) -> None:
            if not any(node.is_foreign for node in await nodes.nodes(api)):
                return
            for name, record in (await store.read_and_convert(api)).items():
                if successor in record.names:
                    await store.remove(api, name)

        control_planes = self._control_planes
        try:
            async with COMMAND_PROBE.client_pool(self.credentials) as client_pool:
                await poll_api(client_pool, control_planes, control_planes[-1], COMMAND_PROBE, forget)
        except (NotReady, KubernetesError) as error:
            problem = f"the cluster may still have a record of the workloads of {successor}: {error}"
            warn(self.report, f"{problem}; to remove it, run the same command again")

    @property
    def _control_planes(self) -> list[NodeRef]:
        """The kubeadm ones come first, because the others may not have joined yet."""
        return [NodeRef.of(node) for node in reversed(self.topology.members)]

    async def _restore(self, api: Client, old: KubeadmNode, node: Node, *, is_resumable: bool) -> None:
        """The marker stays until nothing is left to undo. Raises OperationError with what is left."""
        has_left_etcd = old.is_controlplane and not await self._is_member(old)
        is_running = node.ready
        if old.is_controlplane:  # A Node stays ready for a while after a shutdown, but a worker's port may be filtered.
            is_running = bool(await listening_services(str(old.address)))
        if is_resumable and (has_left_etcd or not is_running):
            self.report(progress.notice(old.name, "is already out of service; `talos-stacks up` finishes its removal"))
            return
        if CORDON in node.annotations and await lift_own_cordon(api, node):
            message = "removed the cordon that an earlier run left; do not power it off until an update asks for that"
            self.report(progress.notice(old.name, message))
        if has_left_etcd:
            raise OperationError(f"{old.name} has left etcd, so keep it out of the load balancer; {_REJOIN}")
        members = recorded_members(node)
        if members and old.is_controlplane:  # A worker can edit its Node, and must not enter the API's pool that way.
            await self._rejoin_pool(old, members)
        elif members or old.is_controlplane:
            warn(self.report, f"{old.name}: if it was taken out of your load balancer, put {old.address} back")
        start = f"run `openstack server start {old.server}`" if old.server else "power it on"
        if not is_running:
            raise OperationError(f"{old.name} is down, but still belongs to the cluster; {start}, {_RETRY}")
        if REMOVAL in node.annotations:
            warn(self.report, f"{old.name}: an update had asked for its shutdown; if that has begun, {start} afterward")
            await nodes.annotate(api, node.name, {REMOVAL: None})

    async def _is_member(self, old: KubeadmNode) -> bool:
        async with COMMAND_PROBE.client_pool(self.credentials) as client_pool:
            members = EtcdCluster.of(await etcd.views(client_pool, self._control_planes)).members
        if not members:
            raise OperationError(
                f"{old.name} stays out of service, because no control plane returned the etcd member list; see"
                f" `talos-stacks etcd status`, {_RETRY}"
            )
        # With only a talosconfig, kubeadm's members cannot be queried, so their views lack the machines' names.
        addresses = {member.view.address for member in members if member.view}
        return str(old.address) in addresses or any(member.info.hostname == old.name for member in members)

    async def _rejoin_pool(self, old: KubeadmNode, members: Sequence[PoolMember]) -> None:
        problem = f"{old.name} is still out of the load balancer's pool"
        if self.cloud is None or not self.cloud.pool:
            raise OperationError(f"{problem}; provide `platform.loadBalancerPool` and the stack's secrets, {_RETRY}")
        wait_options = WaitOptions(timeout=self.topology.rollout.timeout, report=self.report)
        try:
            session = platform_client(self.cloud, self.state)
            await ServerNetwork(session, NodeRef.of(old), old.server or "", wait_options).rejoin_pool(members)
        except (NotReady, UntrustedError) as error:
            raise OperationError(f"{problem}: {error}; {_RETRY}") from None
        self.report(progress.notice(old.name, "is back in the load balancer's pool"))

    async def _find_vip_problems(self, staying: Sequence[KubeadmNode]) -> list[str]:
        """Talos holds the VIP only if no kubeadm control plane stays, and the operator may have released it."""
        vip, migration = self.topology.network.vip, self.topology.migration
        keeper = next((old for old in staying if old.is_controlplane), None)
        if vip is None or migration is None or keeper is None:
            return []
        if await find_vip_holder(str(vip), [str(old.address) for old in migration.control_planes]):
            return []
        return [
            f"no kubeadm node answers at the VIP {vip}, which Talos gives up when `upTo` is set back; on {keeper.name},"
            " run `sudo systemctl start keepalived` or restore kube-vip's manifest as that update runs"
        ]
