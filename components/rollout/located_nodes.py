"""The gates for changes that precede the rollout, and the removal of a dead node's etcd member.

A retiring node is otherwise removed last. Until then, every health gate would wait for its member, and every
DaemonSet's rolling update for its Node. The gates would also wait for a learner, so that loses its member too.
"""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import replace

import pulumi

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import consequence
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.lease import renewal_timeout
from talos_stacks.lifecycle.health.polling import WaitOptions, assume, find_failing, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, is_api_down
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from talos_stacks.lifecycle.node.machine_change import prepare_power_off
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask, Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields, task_fields
from talos_stacks.lifecycle.node_removal.run import dead_after
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.runner import NodeRunner
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutStopped
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from ..runtime.messages import log_info
from .context import NodeRegistry, RolloutContext, log_progress
from .gates import Gates
from .hook_pairs import start_heartbeat


async def remove_dead_member(topology: Topology, node: Node, credentials: Credentials) -> bool:
    """Remove the node from etcd and Kubernetes if it is dead. The rest of its removal runs at the end of the update.

    Returns whether its Node is gone. A failure is only a warning, because this update may repair the other members.
    """
    task = NodeTask(**task_fields(topology, node, topology.controlplanes))
    silence = dead_after(topology.rollout.timeout)
    if node.is_controlplane:
        silence = max(silence, renewal_timeout(""))  # long enough to see a kubelet with default settings renew
    wait_options = WaitOptions(timeout=silence, report=log_info)
    async with wait_options.client_pool(credentials) as client_pool:
        machine_node = MachineNode(task, client_pool, wait_options)
        member = EtcdMembership(task, client_pool, wait_options)
        renewed = await machine_node.last_heartbeat()
        if not await find_failing([(node, [API_RESPONDS])], credentials, wait_options=wait_options):
            if node.is_controlplane and await member.is_learner():
                await _remove_member(node, member, "is only a learner")
            return False
        # Its Node's Ready condition would be no evidence: that outlasts the machine while Kubernetes cannot write.
        renews = await _renews_lease(machine_node, renewed, wait_options)
        if isinstance(renews, Unknown):
            # Without an API server no kubelet can renew, and the member would hold up the repair of that.
            if not (node.is_controlplane and await is_api_down(client_pool, task.control_planes, wait_options)):
                pulumi.log.warn(f"{node.name} does not respond, but stays for now; its Lease is unknown: {renews.seen}")
                return False
            renews = assume(renews, False, log_progress, f"{node.name} counts as dead, although its Lease is unknown")
        if renews:
            pulumi.log.warn(f"{node.name} does not respond, but its kubelet renews its Lease, so it is not dead")
            return False
        if node.is_controlplane and await member.is_member():
            await _remove_member(node, member, "does not respond")
        return await _delete_node(task, machine_node)


async def _renews_lease(
    machine_node: MachineNode, earlier: float | Unknown, wait_options: WaitOptions
) -> bool | Unknown:
    """Compare two readings of the Lease that are ``wait_options.timeout`` apart. ``earlier`` is that old."""
    if isinstance(earlier, Unknown):
        earlier = await machine_node.last_heartbeat()
        if isinstance(earlier, Unknown):
            return earlier
        await asyncio.sleep(wait_options.timeout)
    latest = await retry_unknown(machine_node.last_heartbeat, wait_options)
    return latest if isinstance(latest, Unknown) else earlier < latest


async def _remove_member(node: Node, member: EtcdMembership, reason: str) -> None:
    pulumi.log.info(progress.activity(node, f"is retiring and {reason}, so its etcd member is removed first"))
    try:
        await member.force_remove()
    except (NotReady, TalosError) as error:
        pulumi.log.warn(f"{error}; {node.name} remains an etcd member for now")


async def _delete_node(task: NodeTask, machine_node: MachineNode) -> bool:
    """Delete the Node, unless its kubelet still reports or it has a last replica. Return whether the Node is gone."""
    try:
        node = await machine_node.read()
        if node and (node.is_reporting or node.is_foreign):
            return False
        if node:
            await machine_node.require_other_replicas()
            pulumi.log.info(
                progress.activity(task.machine, "is retiring and does not respond, so its Node is deleted first")
            )
            await machine_node.delete()
        await machine_node.hand_over_workloads(successor=None)
    except (NotReady, KubernetesError) as error:
        pulumi.log.warn(f"{error}; the Node of {task.machine.name} is deleted at the end of the update instead")
        return False
    except OperationError:  # The removal at the end of the update reports it.
        return False
    return True


class LocatedNodes:
    """The nodes that are in the cluster now. ``configs`` has their desired configs, as far as a change needs them."""

    def __init__(
        self,
        topology: Topology,
        state: DeployedState,
        configs: Mapping[str, str],
        credentials: Credentials,
        replaced: Collection[str],
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again. No gate waits for them."""
        self._replaced = replaced
        self._soaked_roles: set[str] = set()
        self._node_gates: NodeGates | None = None  # the same for all changes, to see a workload that fails late
        self._topology, self._state, self._configs = topology, state, configs
        self._credentials = credentials
        self._wait_options = WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
        self._addresses = dict(state.addresses)
        """The address at which each node was last seen."""

    def _gates(self) -> Gates:
        """Return gates for the nodes that are in the cluster now, at their current addresses."""
        topology = self._topology
        absent = {*self._replaced, *(node.name for node in topology.held)}
        known = [self._located(node) for node in (*topology.nodes, *topology.retiring) if node.name in self._addresses]
        nodes = tuple(node for node in known if not node.retire and node.name not in absent)
        exempt = [node for node in known if node.is_controlplane and node not in nodes]
        current = topology.model_copy(update={"nodes": nodes, "bootstrap_node": None})
        configs = {name: pulumi.Output.from_input(config) for name, config in self._configs.items()}
        context = RolloutContext(
            current,
            (*current.controlplanes, *exempt),
            self._get_credentials,
            self._wait_options,
            self._state,
            NodeRegistry(configs=configs),
        )
        held = [node.name for node in topology.held]
        probe = HealthProbe(
            current, exempt, self._get_credentials, self._wait_options, held=held, gates=self._node_gates
        )
        return Gates(context, probe)

    def _located(self, node: Node) -> Node:
        return node.at_address(self._addresses[node.name])

    async def _get_credentials(self) -> Credentials:
        return self._credentials

    async def _clear_obstacles(self, changing: Collection[str]) -> None:
        """Remove dead retiring nodes and leftover cordons, as any update does first. A drain would wait for them."""
        topology, addresses = self._topology, self._addresses
        nodes = tuple(self._located(node) for node in topology.nodes if node.name in addresses)
        for node in topology.retiring:
            if node.name in addresses:
                await remove_dead_member(topology.model_copy(update={"nodes": nodes}), node, self._credentials)
        if staying := {str(node.address) for node in nodes if node.name not in changing and not node.hold}:
            await remove_leftover_cordons(
                staying, self._control_planes, self._credentials, log_progress, Occasion.BEFORE_UPDATE
            )

    @property
    def _control_planes(self) -> list[NodeRef]:
        names = sorted(name for name, node in self._state.nodes.items() if node.is_controlplane)
        kept = {node.name for node in self._topology.nodes}
        return [NodeRef(name, self._addresses[name], retire=name not in kept) for name in names]


class MachineUpdates(LocatedNodes):
    """Puts the in-place updates of a program's own machines behind the gates, one at a time.

    These updates precede the rest of the rollout, because an address is known only after its machine's step.
    Nothing says which of another provider's updates stop a machine, so its node is drained for each.
    """

    def __init__(
        self, topology: Topology, state: DeployedState, credentials: Credentials, replaced: Collection[str]
    ) -> None:
        """``replaced`` names the nodes whose machines are gone. It grows during the update."""
        super().__init__(topology, state, {}, credentials, replaced)
        self._turn = asyncio.Lock()
        self._begun: dict[str, tuple[NodeRunner, NodeOperation]] = {}
        self._has_begun = False
        self._unfinished = ""  # the node that has the turn, or has failed in it

    async def find_unhealthy(self, nodes: Collection[Node]) -> frozenset[str]:
        return await self._gates().probe.find_unhealthy([self._located(node) for node in nodes])

    async def begin(self, node: Node) -> None:
        """Pass the gates, and drain the node. Call `finish` or `fail` once the provider has made its change."""
        await self._turn.acquire()
        try:
            if self._unfinished:
                raise RolloutStopped(consequence(f"{node.name} was not changed because {self._unfinished} failed"))
            self._unfinished = node.name
            if not self._has_begun:
                self._has_begun = True
                await self._clear_obstacles({node.name})
            gates = self._gates()
            self._node_gates = await gates.probe.gates()
            change = NodeChange(nodes=[node.name], takes_down=True)
            operation = NodeOperation(self._located(node), StepKind.MACHINE, self._drain, locks_quorum=True)
            operation.change = change if node.role in self._soaked_roles else replace(change, kind=StepKind.MACHINE)
            self._soaked_roles.add(node.role)
            await gates.runner.begin(operation)
        except BaseException:
            self._turn.release()
            raise
        start_heartbeat(operation)
        self._begun[node.name] = gates.runner, operation

    async def finish(self, node: Node) -> None:
        """Wait until the node and its workloads are back, if it was drained."""
        if begun := self._begun.pop(node.name, None):
            try:
                await begun[0].finish(begun[1])
                self._unfinished = ""
            finally:
                self._turn.release()

    async def fail(self, node: Node) -> None:
        """Begin no further update, because the provider has failed."""
        if begun := self._begun.pop(node.name, None):
            try:
                await begun[0].fail(begun[1])
            finally:
                self._turn.release()

    async def confirm(self) -> None:
        """Wait for workloads that may still fail, once all machines have changed."""
        if self._node_gates:
            await self._node_gates.recovery.confirm()

    async def _drain(self, operation: NodeOperation) -> None:
        nodes = (*self._topology.nodes, *self._topology.retiring)
        located = (self._located(node) for node in nodes if node.name in self._addresses)
        task = Outage(**outage_fields(self._topology, operation.node, [it for it in located if it.is_controlplane]))
        operation.prior = await prepare_power_off(
            task, self._credentials, log_progress, shut_down=False, holds_quorum_lock=operation.holds_quorum_lock
        )
        operation.may_be_cordoned = True
