"""The resource hooks of an update, which send each change of a node through `NodeRunner`.

Hooks run in the program's process, and these never run in a preview. There is a gate before each change as well as
after it. If the gate after a change fails, Pulumi still records the change as done. The next update's gate then finds
the node still down, before it touches another one.

Never rename an error hook. When a deletion fails, Pulumi calls the hooks that the state names, and fails for one that
is not registered. It takes the names of all other hooks here from the running program.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import nullcontext
from functools import cached_property, partial

import pulumi

from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.inspection.recorded_machines import RecordedMachines
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.order import Deadline
from talos_stacks.lifecycle.rollout.plan import RolloutStep, StepKind
from talos_stacks.lifecycle.rollout.scheduler import NodeChange
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import KubeadmNode, Node, Topology
lazy from talos_stacks.clients.kubernetes import KubernetesError
lazy from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
lazy from talos_stacks.lifecycle.node.losses import describe_erased_disks

from ..relay.trust import NodeTrust
from ..runtime.messages import as_run_error
from ..runtime.unknown import await_known
from .config_apply import ConfigHooks
from .context import (
    NodeRegistry,
    Planner,
    ReadSecurityGroups,
    RolloutContext,
    RolloutPart,
    log_progress,
    nodes_that_reboot_to_grow,
)
from .gates import Gates
from .hook_pairs import HookPairs
from .machine_change import MachineHooks, PowerBehavior
from .preparation import NodeHooks, Preparation
from .server_gate import ServerGate
from .time_limit import TimeLimit


class WorkloadGate(RolloutPart):
    """Runs the checks that no node's own gates can finish."""

    def __init__(self, context: RolloutContext, probe: HealthProbe) -> None:
        super().__init__(context)
        self._probe = probe
        self._replaced: list[Node] = []

    def record_join(self, node: Node) -> None:
        """Note that a node has joined. If it was a member before, it is a replacement."""
        if node.name in self._state.memberships and self._state.kubeconfig:
            self._replaced.append(node)

    async def finish(self) -> None:
        """Wait for the recovery from replacements and repairs, unless a node is down. Raises ``pulumi.RunError``.

        This comes last, because the workload may need every one of them in order to recover.
        """
        if self._replaced:
            await self._warn_about_erased_disks()
        with as_run_error(NotReady):
            if self._state.has_cluster(self._topology):
                gates = await self._probe.gates()
                members = {*self._context.held, *(node.name for node in self._topology.nodes)}
                # A retirement follows this wait, and may be what repairs the damage of an earlier update.
                will_retire = any(node.name in self._state.memberships for node in self._topology.retiring)
                await gates.finish(gates.recovery.changed if will_retire else None, members)
            if self._replaced and not await self._probe.find_unhealthy(self._topology.nodes):
                await self._wait_for_workload(self._replaced[-1])

    async def _warn_about_erased_disks(self) -> None:
        replaced = [node.name for node in self._replaced]
        control_planes = [NodeRef.of(node) for node in self._control_planes]
        for message, hint in await describe_erased_disks(control_planes, await self._credentials(), replaced):
            pulumi.log.warn(f"{message}; {hint}")

    async def _wait_for_workload(self, node: Node) -> None:
        task = NodeTask(**task_fields(self._topology, node, self._control_planes))
        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            await MachineNode(task, client_pool, self._wait_options).wait_for_workload()


class UpgradeHooks(NodeHooks):
    """Prepares each node for its Release. The upgrade runs the quorum check itself, right before the reboot."""

    async def before_upgrade(self, args: pulumi.ResourceHookArgs) -> None:
        """Begin the upgrade, unless the node has taken it in the drain of a machine change."""
        node = self._topology.node(args.name)
        if self._pairs.has_taken_early(node, StepKind.UPGRADE):
            return
        if await self._preparation.etcd_exists() is False or await self._wait_for_response(node):
            return  # A new cluster, or a node in maintenance mode, has nothing to upgrade.
        await self._preparation.wait_for_removals(node)
        operation = NodeOperation(node, StepKind.UPGRADE, self._upgrade)
        operation.interrupted = await self._preparation.start_upgrades(node)
        plan = await self._pairs.planner.plan()
        if later_steps := plan.sharing_drain(node.name, StepKind.UPGRADE):
            await self._pairs.share_drain(operation, [RolloutStep(StepKind.UPGRADE), *later_steps])
        operation.has_restarted = not operation.shared
        operation.change = await self._pairs.describe(operation, lambda name: [self._registry.releases.get(name)])
        await self._pairs.begin(operation)

    async def _upgrade(self, operation: NodeOperation) -> None:
        if operation.shared:
            await self._pairs.shared_drain.run(operation)
        else:
            await self._pairs.shared_drain.pull_settings.apply(operation.node)
            await self._pairs.shared_drain.prepare_upgrade(operation.node)


class Rollout:
    """Provides the hooks that let a node change only while it holds a rollout slot.

    Until a control plane runs etcd there is nothing to protect, and no node waits. From then on, every change and every
    new node needs a slot. All nodes share each hook and are identified by the resource name, because every hook costs
    Pulumi and the program a server.
    """

    def __init__(
        self,
        topology: Topology,
        schematics: Mapping[str, str],
        credentials: pulumi.Output[Credentials],
        leaving: Sequence[Node | KubeadmNode] = (),
        state: DeployedState | None = None,
        *,
        probe: HealthProbe | None = None,
        power: PowerBehavior | None = None,
        causes: SourceLookup | None = None,
        replaced: Collection[str] = (),
        growing: Mapping[str, Mapping[str, int]] | None = None,
        security_groups: ReadSecurityGroups | None = None,
        deadline: Deadline | None = None,
        recorded: RecordedMachines | None = None,
    ) -> None:
        """Set up the rollout of one update.

        ``leaving`` are the control planes that this update removes. They count as etcd members until then, unless dead.
        ``replaced`` names the nodes that it removes and joins again. No further node begins after the ``deadline``.
        ``recorded`` has the machines that `discover` has recorded. By default, the cluster is new, the nodes are
        queried for their health, and the platform never powers a machine off. `RolloutContext` describes the rest.
        """
        self._state = state = state or DeployedState()
        self._credentials = partial(await_known, credentials)
        self._topology = changing = topology.without_held_nodes()
        self._wait_options = wait_options = WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
        self.registry = NodeRegistry()
        self.growing = growing = growing or {}
        self.rebooting_to_grow = nodes_that_reboot_to_grow(topology, state, growing)
        self.planner = Planner(topology, state, self.registry, replaced, self.rebooting_to_grow)
        # A held control plane counts for quorum as a leaving one does, and no gate waits for its health.
        exempt = [*leaving, *(node for node in topology.controlplanes if node not in changing.nodes)]
        is_half_created = state.memberships and not state.is_bootstrapped
        without_etcd = blank_machines(changing, state.configured) if is_half_created else ()
        self.probe = probe or HealthProbe(
            changing,
            exempt,
            self._credentials,
            wait_options,
            without_etcd=without_etcd,
            is_new_cluster=not state.is_bootstrapped,
            held=[node.name for node in topology.held],
        )
        self._context = context = RolloutContext(
            changing,
            (*changing.controlplanes, *exempt),
            self._credentials,
            wait_options,
            state,
            self.registry,
            schematics,
            causes,
            frozenset(node.name for node in topology.held),
            growing,
            security_groups,
            recorded=recorded,
        )
        self.workload = WorkloadGate(context, self.probe)
        self._gates = Gates(context, self.probe)
        self.time_limit = TimeLimit(context, self.planner, deadline)
        self._pairs = pairs = HookPairs(context, self.planner, self._gates, self.time_limit)
        power = power or PowerBehavior()
        self._preparation = preparation = Preparation(context, pairs, topology, leaving, power.find_resized)
        self._machines = MachineHooks(pairs, preparation, power, self.rebooting_to_grow)
        self._upgrades = UpgradeHooks(pairs, preparation)
        self._configs = ConfigHooks(pairs, preparation)
        self.etcd_exists = preparation.etcd_exists
        self.check_drains = preparation.check_drains
        self.remove_leftover_cordons = preparation.remove_leftover_cordons
        self.grow_volumes = self._machines.grow_volumes
        self.check_no_node_reverted = self._gates.migration.check_no_node_reverted

    @cached_property
    def machine_gates(self) -> pulumi.ResourceHookBinding:
        """The gates around a change for which the platform reboots the machine, such as its memory size."""
        return pulumi.ResourceHookBinding(
            before_update=[pulumi.ResourceHook("health gate before machine change", self._machines.before_change)],
            after_update=[pulumi.ResourceHook("health gate after machine change", self._machines.after_change)],
            on_error=[pulumi.ErrorHook("a machine failed", self._machines.on_error)],
        )

    def configuration_gates(self, report_impact: pulumi.ResourceHook) -> pulumi.ResourceHookBinding:
        """Return the gates around a node's first config and each later one. ``report_impact`` precedes a change."""
        return pulumi.ResourceHookBinding(
            before_create=[pulumi.ResourceHook("health gate before join", self._configs.before_join)],
            before_update=[
                report_impact,
                pulumi.ResourceHook("health gate before config change", self._configs.before_change),
            ],
            after_create=[pulumi.ResourceHook("health gate after join", self._after_join)],
            after_update=[pulumi.ResourceHook("health gate after config change", self._pairs.finish)],
            on_error=[pulumi.ErrorHook("a node failed", self._pairs.fail)],
        )

    @cached_property
    def release_gates(self) -> pulumi.ResourceHookBinding:
        before = pulumi.ResourceHook("health gate before upgrade", self._upgrades.before_upgrade)
        after = pulumi.ResourceHook("health gate after upgrade", self._pairs.finish)
        return pulumi.ResourceHookBinding(
            before_create=[before],
            before_update=[before],
            after_create=[after],
            after_update=[after],
            on_error=[pulumi.ErrorHook("an upgrade failed", self._pairs.fail)],
        )

    def kubernetes_gates(self) -> pulumi.ResourceHookBinding | None:
        """Return the gates before a Kubernetes upgrade. A new cluster gets its version with its first configs."""
        if not self._state.is_bootstrapped:
            return None
        hook = pulumi.ResourceHook("prepare Kubernetes upgrade", lambda _: self._preparation.start_kubernetes_upgrade())
        preparation = pulumi.ResourceHookBinding(before_update=[hook])
        return pulumi.ResourceHookBinding.merge(self.time_limit.kubernetes_gates(), preparation)

    def server_gate(self, trust: NodeTrust, config: pulumi.Config) -> ServerGate:
        return ServerGate(self._context, self._gates, trust, config)

    def migration_start_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate before a kubeadm migration writes the stack's Secrets, which is its first change."""
        hook = pulumi.ResourceHook("preflight before kubeadm migration", lambda _: self._gates.migration.start())
        return pulumi.ResourceHookBinding(before_create=[hook])

    def kubeadm_removal_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate before a kubeadm node is removed, which is the first step if its address is reused."""
        wait = self._gates.migration.wait_until_can_remove
        hook = pulumi.ResourceHook("health gate before kubeadm node removal", lambda args: wait(args.name))
        return pulumi.ResourceHookBinding(before_create=[hook])

    def bootstrap_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate that holds back the bootstrap until its node can start etcd."""

        async def wait(_: pulumi.ResourceHookArgs) -> None:
            if not await self.etcd_exists():
                await self.probe.wait_until_can_bootstrap(self._topology.bootstrap)

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("wait for installation", wait)])

    def manifest_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate that deletes the Nodes of dead, retiring nodes, even in an update that changes no node."""
        if not (self._preparation.retiring and self._state.is_bootstrapped):
            return pulumi.ResourceHookBinding()
        hook = pulumi.ResourceHook("remove dead nodes", lambda _: self._preparation.remove_dead_nodes())
        return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])

    def cluster_gate(self, then: Callable[[Credentials, WaitOptions], Awaitable[None]]) -> pulumi.ResourceHookBinding:
        """Return the gate that holds back a new cluster's kubeconfig until it is healthy and ``then`` passes."""

        async def wait(_: pulumi.ResourceHookArgs) -> None:
            await self.probe.wait_for_cluster()
            await self._gates.effects.wait_for_new_cluster()
            await then(await self._credentials(), self._wait_options)

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("wait for cluster health", wait)])

    async def wait_for_predecessors(self, node: Node, *, is_upgrade: bool) -> None:
        """Wait for the nodes that go before this one, as its gate will, but without occupying a Pulumi step."""
        interrupted = await self._preparation.interrupted() if is_upgrade else ()
        change = NodeChange(nodes=await self.planner.changing_nodes())
        await self._gates.scheduler.wait_for_predecessors(node, interrupted, change)

    async def goes_first(self, node: Node) -> bool:
        """Return whether a worker is unhealthy, half done or yet to join, and so does not wait for earlier zones."""
        interrupted, node = await self._preparation.interrupted(), self._state.on_old_machine(node)
        return await self._gates.scheduler.goes_first(node, interrupted) or not await self.probe.is_configured(node)

    async def check_new_machine(self, node: Node) -> None:
        """Raise ``pulumi.RunError`` unless a new machine is blank and fits its config. The old one still runs."""
        with as_run_error(NotReady):
            is_blank = await self.probe.wait_for_response(node)
        if not is_blank:
            raise pulumi.RunError(
                f"{node.name} was left as it is, because its new machine at {node.address} already has a machine"
                " config; give the node a machine that waits in maintenance mode"
            )
        await self._gates.hardware.check(node, is_new=True)

    async def wait_for_successors(self) -> None:
        """In a kubeadm migration, raise ``pulumi.RunError`` unless every node that has joined can take pods.

        A retirement follows this wait, and may be the repair.
        """
        will_retire = any(node.name in self._state.memberships for node in self._topology.retiring)
        if not self._topology.migration or will_retire:
            return
        with as_run_error(NotReady, KubernetesError):
            await self._gates.migration.successors.wait_for_all()

    async def check_retirements(self) -> None:
        """Check the drains of the nodes that leave, unless an earlier step has. Raises ``pulumi.RunError``."""
        if self._state.memberships - self._context.held - {node.name for node in self._topology.nodes}:
            await self.check_drains()

    def is_changing(self, name: str) -> bool:
        return self._gates.scheduler.is_changing(name)

    def is_paused(self) -> bool:
        """Return whether nothing but the time limit stops this update."""
        return self.time_limit.has_passed and not self._gates.scheduler.has_failed

    async def report_faults(self) -> None:
        """Warn about each part of a config that is not in effect. Call this once every node has finished."""
        await self._gates.effects.report()

    async def _after_join(self, args: pulumi.ResourceHookArgs) -> None:
        node, migration = self._topology.node(args.name), self._topology.migration
        async with self._gates.migration.successors.joining(node) if migration else nullcontext():
            await self._pairs.finish(args)
        self.workload.record_join(node)
        if migration and any(old.address == node.address for old in migration.control_planes):
            await self._gates.migration.wait_until_serving(node)
