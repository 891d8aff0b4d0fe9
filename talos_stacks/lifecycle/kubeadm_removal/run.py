"""Remove one kubeadm machine: observe its state, take the next step, and repeat."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.openstack import Cloud
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.pool import ClientPool, has_talos
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import Report, WaitOptions, poll_until
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.kubeadm_removal.kube_vip import KubeVipProbe
from talos_stacks.lifecycle.kubeadm_removal.marker import removal_annotation
from talos_stacks.lifecycle.kubeadm_removal.openstack_ports import ServerNetwork
from talos_stacks.lifecycle.kubeadm_removal.power import Power, listening_services
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.kubeadm_removal.steps import KubeadmObservation, KubeadmRemovalStep, next_step
from talos_stacks.lifecycle.kubeadm_removal.successors import wait_for_successor, wait_until_connected
from talos_stacks.lifecycle.kubeadm_removal.verify import wait_until_interoperable
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context, poll_api
from talos_stacks.lifecycle.node.outage import Action, Disruption, NodeOutage
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.clients import CHECKED_BY_PROGRAM, platform_client

_QUORUM_HINT = "restore quorum first; see `etcdctl endpoint status --cluster` on each control plane"
_UNIDENTIFIED_HINT = (
    "if the successor runs there, make its Talos API reachable; if the kubeadm machine does, power it off, and remove"
    " any etcd member of it with `etcdctl member remove`"
)


async def remove_kubeadm_machine(
    removal: KubeadmRemoval, credentials: Credentials, report: Report, cloud: str = ""
) -> None:
    """Remove the machine, or resume its removal. ``cloud`` configures OpenStack, if used. Raises OperationError."""
    async with operation_context(removal.timeout, credentials, report) as (client_pool, wait_options):
        await _Removal(removal, client_pool, wait_options, cloud).run()


async def is_back(removal: KubeadmRemoval, credentials: Credentials) -> bool | Unknown:
    """Return whether a removed machine has registered its Node again."""
    wait_options = WaitOptions(timeout=15)
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            node = await MachineNode(removal, client_pool, wait_options).read()
    except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
        return Unknown.from_error(error)
    return node is not None and (node.is_foreign or not removal.address_is_kept)


class _Removal:
    """The removal of one kubeadm machine."""

    def __init__(self, removal: KubeadmRemoval, client_pool: ClientPool, wait_options: WaitOptions, cloud: str) -> None:
        self._removal = removal
        self._machine = removal.machine
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._outage = NodeOutage(removal, client_pool, wait_options, successor=removal.successor)
        self._node = self._outage.node
        self._membership = self._outage.member
        session = platform_client(Cloud.of(cloud), CHECKED_BY_PROGRAM) if cloud else None
        self._power = Power(removal, self._node, wait_options, session)
        self._network = ServerNetwork(session, self._machine, removal.server, wait_options) if session else None
        self._steps: Mapping[KubeadmRemovalStep, Callable[[], Awaitable[None]]] = {
            KubeadmRemovalStep.POWER_OFF: partial(self._take_down, self._power.power_off),
            KubeadmRemovalStep.LEAVE: partial(self._take_down, self._membership.force_remove),
            KubeadmRemovalStep.REMOVE: self._membership.force_remove,
            KubeadmRemovalStep.DELETE_NODE: self._node.delete,
        }

    async def run(self) -> None:
        """Take steps until there is nothing left to do."""
        if self._removal.address_is_kept and await poll_until(self._machine, self._is_replaced, self._wait_options):
            return
        await self._power.wait_for_cloud()
        while True:
            step = next_step(await self._observe())
            if step is KubeadmRemovalStep.NOTHING:
                await self._release_network()
                # At a reused address, the successor has yet to join, and the program waits for it.
                if not self._removal.address_is_kept:
                    await self._outage.wait_for_erased_workloads()
                return
            self._wait_options.report(progress.step(self._machine, step.value))
            await self._steps[step]()

    async def _is_replaced(self) -> bool | Unknown:
        """Return whether the successor has already taken over the machine's address.

        A successor in maintenance mode does not count, because the old member and Node may still exist. A kubeadm
        machine never answers a Talos call, so silence proves nothing, and the Node decides.
        """
        successor = NodeRef(self._machine.name, self._machine.address)
        try:
            await (await self._client_pool.client(successor)).version()
        except TalosError as error:
            silence = error.message
        else:
            return True
        if node := await self._node.read():
            return bool(node.system) and not node.is_foreign
        is_member = self._removal.is_control_plane and await self._membership.is_member() is not False
        if not is_member and not await listening_services(self._machine.address):
            return False
        seen = f"the address is in use, but it has no Node, and Talos does not answer there: {silence}"
        return Unknown(seen, _UNIDENTIFIED_HINT, "proof that this is still the kubeadm machine")

    async def _observe(self) -> KubeadmObservation:
        async def probe() -> KubeadmObservation | Unmet:
            membership = await self._membership.membership() if self._removal.is_control_plane else (False, 0)
            if membership is None:
                return Unmet(
                    "no control plane returned it", f"if they are reachable, {_QUORUM_HINT}", "the etcd member list"
                )
            evidence = await self._power.running_evidence()
            if evidence and self._removal.is_control_plane and not self._power.was_on:
                hint = "resume it, or make its ports reachable; if it is off, Kubernetes notices within a minute"
                return Unmet(f"none of its ports is open, but {evidence}", hint, "the machine to respond or to be off")
            return KubeadmObservation(bool(evidence), *membership, node=await self._node.read() is not None)

        return await poll_until(self._machine, probe, self._wait_options)

    async def _release_network(self) -> None:
        """Release the machine's OpenStack resources, even if the operator powered it off."""
        if self._network:
            await self._network.leave_pool()
            if self._removal.address_is_kept:
                await self._network.free_address()

    async def _wait_for_pod_network(self) -> None:
        removal = self._removal
        if not removal.address_is_kept and removal.health_checks.workloads.is_enabled:
            servers = [*removal.control_planes, *([self._machine] if removal.is_control_plane else ())]
            await wait_until_connected([removal.successor], servers, self._client_pool, self._wait_options)

    async def _take_down(self, stop: Action) -> None:
        """Drain the Node once the cluster can do without it, and ``stop`` its machine or its etcd member."""
        others = self._removal.control_planes
        if not self._removal.address_is_kept:
            await wait_for_successor(self._removal.successor, others, self._client_pool, self._wait_options)
        # Without a member list, a control plane counts as a member, so that its quorum check is not skipped.
        is_member = self._removal.is_control_plane and await self._membership.is_member() is not False
        if is_member:
            await self._membership.wait_until_safe_to_leave()
            if talos_nodes := [node for node in self._removal.control_planes if has_talos(node)]:
                await wait_until_interoperable(self._machine, talos_nodes[-1], self._client_pool, self._wait_options)
        if self._removal.is_control_plane and all(map(has_talos, others)):
            await poll_api(self._client_pool, others, self._machine, self._wait_options, KubeVipProbe(others).poll)
        await self._wait_for_pod_network()

        async def leave_pool() -> None:
            if node := await self._node.read():
                members = await self._network.pool_members() if self._network else ()
                await self._node.annotate(removal_annotation(node, members))
            if self._network:
                await self._network.leave_pool()

        # If the operator is slow to power the machine off, its Node stays cordoned.
        await self._outage.take_down(Disruption.MEMBER_REMOVAL if is_member else Disruption.REMOVAL, leave_pool, stop)
