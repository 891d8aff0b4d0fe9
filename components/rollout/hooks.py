"""The health gates of an update: resource hooks that bind each node change to the scheduler.

Hooks run in the program's process, and these never run in a preview. There is a gate before each change as well as
after it. If the gate after a change fails, Pulumi still records the change as done. The next update's gate then finds
the node still down, before it touches another one.

Never rename an error hook. When a deletion fails, Pulumi calls the hooks that the state names, and fails for one that
is not registered. It takes the names of all other hooks here from the running program.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.deployed.state import DeployedState
from talos_stacks.health.cluster import wait_to_join
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.node.blank_machines import blank_machines
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutScheduler
from talos_stacks.lifecycle.rollout.steps import Step, StepKind
from talos_stacks.lifecycle.rollout.unhealthy_first import HealthSurvey
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.once import Once
from talos_stacks.topology import KubeadmNode, Node, Topology

from ..changes.config_impact import config_in
from ..relay.trust import NodeTrust
from .config_apply import ConfigApplySteps
from .context import RolloutContext, log_progress
from .dead_member import remove_dead_member
from .firewall_access import FirewallAccess
from .hardware_gate import HardwareGate
from .machine_change import MachineChangeSteps, PowerBehavior, describe_stopped_machine
from .migration_gates import MigrationGates
from .planner import Planner
from .registry import NodeRegistry
from .server_gate import ServerGate
from .turns import NodeTurns
from .upgrade_preflight import UpgradePreflight
from .workload_gate import WorkloadGate

if TYPE_CHECKING:
    from .effect_gate import EffectGate
    from .network_gate import NetworkGate
    from .shared_drain import SharedDrain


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
    ) -> None:
        """Set up the rollout of one update.

        Args:
            topology: The desired cluster.
            schematics: The schematic ID of each node.
            credentials: The os:admin credentials.
            leaving: Control planes that this update removes. They count as etcd members until then, unless dead.
            state: The deployed state, which is empty for a new cluster.
            probe: The source of node health. By default, the nodes are queried.
            power: When the platform powers a machine off. By default, it never does.
            causes: Finds the patch or stack file key to name when a change is reverted.
            replaced: The nodes that this update removes and joins again.
        """
        self._state, self._credentials_output = state or DeployedState(), credentials
        self.registry = NodeRegistry()
        self.planner = Planner(topology, self._state, self.registry, replaced)
        self._whole, held = topology, topology.held
        self._topology = topology = topology.without_held_nodes()
        # A held control plane counts for quorum as a leaving one does, and no gate waits for its health.
        leaving = [*leaving, *(node for node in held if node.is_controlplane and node not in topology.nodes)]
        self._wait_options = wait_options = WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
        self._blank_machines = blank_machines(topology, self._state.configured)
        is_half_created = self._state.memberships and not self._state.is_bootstrapped
        self.probe = probe or HealthProbe(
            topology,
            leaving,
            self._credentials,
            wait_options,
            without_etcd=self._blank_machines if is_half_created else (),
        )
        # In a kubeadm migration, a node that has yet to join is not unhealthy: it cannot start any earlier.
        present = (node for node in topology.nodes if not topology.migration or node.name in self._state.joined)
        self._survey = HealthSurvey(self.probe, present)
        members = (*topology.controlplanes, *leaving)
        soak = None
        if topology.soak_seconds and not pulumi.runtime.is_dry_run():
            from talos_stacks.lifecycle.rollout.soak import Soak  # not needed in a preview

            soak = Soak.of(topology, members, self._credentials, wait_options)
        self._scheduler = RolloutScheduler(topology, self.probe, self._survey, soak)
        self._context = context = RolloutContext(
            topology,
            members,
            self._credentials,
            wait_options,
            self._state,
            self.registry,
            schematics,
            causes,
            frozenset(node.name for node in held),
        )
        self._apply = ConfigApplySteps(context, self.probe)
        self._power = power or PowerBehavior()
        self._machine = MachineChangeSteps(context, self._power)
        self._accepts_outage = len(members) == 1 or (len(members) == 2 and topology.rollout.accept_quorum_loss)
        self._preflight = UpgradePreflight(context)
        self._migration = MigrationGates(context)
        self._hardware = HardwareGate(context)
        self.workload = WorkloadGate(context, self.probe)
        self._retiring = [node for node in topology.retiring if node in leaving or node.name in self._state.memberships]
        self._etcd_exists = Once(self.probe.etcd_exists)
        self._firewalls = FirewallAccess(context)
        self._cluster_prepared = Once(self._prepare_cluster)
        self._uncordoning = asyncio.Lock()
        self._has_started_upgrades = False
        self._early_configs_repaired = Once(self._repair_early_configs)
        self._turns = NodeTurns(
            context,
            self.planner,
            self._scheduler,
            self.probe,
            self.workload,
            effects=lambda: self._effects,
            network=lambda: self._network,
        )

    @cached_property
    def _effects(self) -> "EffectGate":
        from .effect_gate import EffectGate  # not needed in a preview

        return EffectGate(self._context)

    @cached_property
    def _network(self) -> "NetworkGate":
        from .network_gate import NetworkGate  # not needed in a preview

        return NetworkGate(self._context, self.probe, self._effects)

    @cached_property
    def _shared(self) -> "SharedDrain":
        from .shared_drain import SharedDrain  # not needed in a preview

        return SharedDrain(self._context, self.planner, self._hardware, self._effects, self._network)

    @cached_property
    def machine_gates(self) -> pulumi.ResourceHookBinding:
        """The gates around a change for which the platform reboots the machine, such as its memory size."""
        return pulumi.ResourceHookBinding(
            before_update=[pulumi.ResourceHook("health gate before machine change", self._before_machine_change)],
            after_update=[pulumi.ResourceHook("health gate after machine change", self._after_machine_change)],
            on_error=[pulumi.ErrorHook("a machine failed", self._on_machine_error)],
        )

    def configuration_gates(self, report_impact: pulumi.ResourceHook) -> pulumi.ResourceHookBinding:
        """Return the gates around a node's first config and each later one. ``report_impact`` precedes a change."""
        return pulumi.ResourceHookBinding(
            before_create=[pulumi.ResourceHook("health gate before join", self._before_join)],
            before_update=[
                report_impact,
                pulumi.ResourceHook("health gate before config change", self._before_config_change),
            ],
            after_create=[pulumi.ResourceHook("health gate after join", self._after_join)],
            after_update=[pulumi.ResourceHook("health gate after config change", self._after_config_change)],
            on_error=[pulumi.ErrorHook("a node failed", self._turns.fail)],
        )

    @cached_property
    def release_gates(self) -> pulumi.ResourceHookBinding:
        """The gates around a Talos upgrade. Creating the Release of an existing node can be an upgrade too."""
        before = pulumi.ResourceHook("health gate before upgrade", self._before_upgrade)
        after = pulumi.ResourceHook("health gate after upgrade", self._after_upgrade)
        return pulumi.ResourceHookBinding(
            before_create=[before],
            before_update=[before],
            after_create=[after],
            after_update=[after],
            on_error=[pulumi.ErrorHook("an upgrade failed", self._turns.fail)],
        )

    def server_gate(self, trust: NodeTrust, config: pulumi.Config) -> ServerGate:
        """Return the gate that boots servers through their BMCs."""
        return ServerGate(self._context, self.probe, self._hardware, trust, config)

    def kubeadm_removal_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate before a kubeadm node is removed, which is the first step if its address is reused."""
        hook = pulumi.ResourceHook("health gate before kubeadm node removal", lambda _: self._migration.start())
        return pulumi.ResourceHookBinding(before_create=[hook])

    def bootstrap_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate that holds back the bootstrap until its node is installed."""

        async def wait(_: pulumi.ResourceHookArgs) -> None:
            if not await self.etcd_exists():
                await self.probe.wait_until_installed(self._topology.bootstrap)

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("wait for installation", wait)])

    def manifest_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate that deletes the Nodes of dead, retiring nodes, even in an update that changes no node."""
        if not (self._retiring and self._state.is_bootstrapped):
            return pulumi.ResourceHookBinding()
        hook = pulumi.ResourceHook("remove dead nodes", lambda _: self._remove_dead_nodes())
        return pulumi.ResourceHookBinding(before_create=[hook], before_update=[hook])

    def cluster_gate(
        self, then: Callable[[Credentials, WaitOptions], Awaitable[None]] | None = None
    ) -> pulumi.ResourceHookBinding:
        """Return the gate that holds back a new cluster's kubeconfig until it is healthy and ``then`` passes."""

        async def wait(_: pulumi.ResourceHookArgs) -> None:
            await self.probe.wait_for_cluster()
            await self._effects.wait_for_new_cluster()
            if then:
                await then(await self._credentials(), self._wait_options)

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("wait for cluster health", wait)])

    async def etcd_exists(self) -> bool | None:
        """Return whether the cluster has etcd, or None if that is unknown. The nodes are queried once per update.

        Only True holds back a first config, because the nodes of a new cluster are still booting. Only False lets a
        change pass without a slot, because an unreachable cluster may be running. During a kubeadm migration the result
        is always True, and ``pulumi.RunError`` is raised if a node was reverted to kubeadm.
        """
        if self._topology.migration:
            await self._migration.check_no_node_reverted()
            return True
        return await self._etcd_exists()

    async def wait_for_predecessors(self, node: Node, *, is_upgrade: bool) -> None:
        """Wait for the nodes that go before this one, as its gate will, but without occupying a Pulumi step."""
        interrupted = await self._preflight.interrupted() if is_upgrade else ()
        change = NodeChange(nodes=await self.planner.changing_nodes())
        await self._scheduler.wait_for_predecessors(node, interrupted, change)

    async def goes_first(self, node: Node) -> bool:
        """Return whether a worker is unhealthy, half done or yet to join, and so does not wait for its zone's turn."""
        interrupted = await self._preflight.interrupted()
        return await self._scheduler.goes_first(node, interrupted) or not await self.probe.is_configured(node)

    async def remove_leftover_cordons(self, *, is_early: bool = False) -> None:
        """Uncordon the nodes that an earlier run left drained. Call this early, and once every node has finished."""
        from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons

        async with self._uncordoning:
            if is_early and not await self._preflight.interrupted():  # which also remembers who goes first
                return
            await remove_leftover_cordons(
                {str(node.address) for node in self._topology.nodes},
                [NodeRef.of(node) for node in self._context.control_planes],
                await self._credentials(),
                self._wait_options.report,
                Occasion.BEFORE_UPDATE if is_early else Occasion.AFTER_UPDATE,
            )

    async def report_faults(self) -> None:
        """Warn about each part of a config that is not in effect. Call this once every node has finished."""
        await self._effects.report()
        await (await self.probe.leases()).finish(self._topology.nodes)

    async def _before_machine_change(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        is_blank = node.name in self._blank_machines and not await self.probe.is_configured(node)
        if not is_blank and await self.etcd_exists() is not False:
            try:
                await self._acquire_for_machine_change(args, node)
            except BaseException:
                await self._turns.end_provider_step(node)
                raise
        self._turns.start_heartbeat(node)

    async def _acquire_for_machine_change(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        if node.is_controlplane and self._accepts_outage and not await self.probe.is_configured(node):
            # A failed change may have left it off. Etcd then has no quorum to check until this change starts it.
            await self._machine.prepare(args, node, self._turns[node.name])
            return
        await self._cluster_prepared()
        turn, powers_off, drained = self._turns[node.name], self._power.powers_off(args), await self._left_drained()
        if powers_off:
            turn.shared = await self._steps_after_power_off(node)
        if StepKind.UPGRADE in turn.shared:
            drained = await self._start_upgrades()
        machines = {name: machine.resources for name, machine in self.registry.machines.items()}
        change = await self._turns.describe(node, StepKind.MACHINE, lambda name: machines.get(name, ()))
        change, prepare = replace(change, takes_down=powers_off), partial(self._prepare_machine, args)
        await self._scheduler.acquire(
            node, prepare, check_quorum=self._turns.lock_quorum, interrupted=drained, change=change
        )

    async def _steps_after_power_off(self, node: Node) -> dict[StepKind, Step]:
        """Return the steps that share the drain of a machine change, unless that could hold up a repair."""
        shared = _shareable((await self.planner.plan_with_power_off(node)).sharing_drain(node.name, StepKind.MACHINE))
        if not shared:
            return {}
        joining = (await self.planner.plan()).nodes_with(StepKind.JOIN)
        # The machine change of an unhealthy worker follows those of the control planes, and an upgrade may need it.
        needed = (
            [other for other in self._topology.nodes if other.name not in joining] if node.is_controlplane else [node]
        )
        for other in needed:
            if await self._survey.is_unhealthy(other):
                pulumi.log.warn(
                    f"{node.name}: is drained again after its machine change, because {other.name} is unhealthy"
                )
                return {}
        return shared

    async def _before_upgrade(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        if (node.name, StepKind.UPGRADE) in self._turns.taken_early:
            return
        if await self.etcd_exists() is False or await self._wait_for_response(node):
            return  # A new cluster, or a node in maintenance mode, has nothing to upgrade.
        await self._wait_for_removals()
        interrupted = await self._start_upgrades()
        if shared := _shareable((await self.planner.plan()).sharing_drain(node.name, StepKind.UPGRADE)):
            self._turns[node.name].shared = {StepKind.UPGRADE: Step(StepKind.UPGRADE), **shared}
        # The upgrade runs the quorum check itself, right before the reboot.
        change = await self._turns.describe(node, StepKind.UPGRADE, lambda name: [self.registry.releases.get(name)])
        await self._scheduler.acquire(node, self._prepare_upgrade, interrupted=interrupted, change=change)

    async def _start_upgrades(self) -> Sequence[str]:
        """Run the preflight, and return the nodes with an interrupted upgrade."""
        await self._early_configs_repaired()
        interrupted = await self._preflight.run()
        if not self._has_started_upgrades:
            self._has_started_upgrades = True
            self._survey.refresh("worker")  # Workers may have been queued since long before the preflight ended.
        return interrupted

    async def _repair_early_configs(self) -> None:
        await self._shared.repair(await self._preflight.interrupted(), self.probe)

    async def _wait_for_response(self, node: Node) -> bool:
        wait = self.probe.wait_unless_dead if node.name in self._state.configured else self.probe.wait_for_response
        return await wait(node)

    async def _before_join(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        await self._hardware.check_all(node, is_new=True)
        if await self.etcd_exists():
            await self._cluster_prepared()
            await self._scheduler.acquire(node, partial(self._prepare_join, args), is_joining=True)
        else:
            await self._inspect(node)
        self._turns.start_heartbeat(node)

    async def _before_config_change(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        await self._hardware.check_all(node, is_new=False)
        if await self.etcd_exists() is False:
            if await self.probe.is_configured(node):
                await self._network.record(node)
                await self._network.try_change(node, await config_in(args.new_inputs), has_cluster=False)
        elif not await self._has_config_already(node, args):
            await self._wait_for_removals()
            await self._wait_for_response(node)  # without a slot, which a joining node may need meanwhile
            change = await self._turns.describe(node, StepKind.CONFIG, lambda name: [self.registry.applies.get(name)])
            prepare, drained = partial(self._prepare_apply, args), await self._left_drained()
            await self._scheduler.acquire(node, prepare, interrupted=drained, change=change)
        self._turns.start_heartbeat(node)

    async def _has_config_already(self, node: Node, args: pulumi.ResourceHookArgs) -> bool:
        if (node.name, StepKind.CONFIG) in self._turns.taken_early:
            return await self._shared.has_booted(node, await config_in(args.new_inputs))
        return await self._apply.is_installer_only(node, args.new_inputs)

    async def _after_join(self, args: pulumi.ResourceHookArgs) -> None:
        await self._turns.finish(args, first=self.probe.wait_until_installed)
        node, migration = self._topology.node(args.name), self._topology.migration
        self.workload.record_join(node)
        if migration and any(old.address == node.address for old in migration.control_planes):
            await self._migration.wait_until_serving(node)

    async def _after_machine_change(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        if await self._machine.is_running_again(node, self._turns[node.name]) is False:
            await self._turns.fail(args)
            raise pulumi.RunError(describe_stopped_machine(node))
        await self._turns.finish(args, first=self._continue_drain)

    async def _continue_drain(self, node: Node) -> None:
        if (turn := self._turns[node.name]).shared:
            await self.probe.wait_until_healthy(node)
            await self._shared.run(node, turn)

    async def _after_upgrade(self, args: pulumi.ResourceHookArgs) -> None:
        await self._turns.finish(args, has_restarted=not self._turns[args.name].shared)

    async def _after_config_change(self, args: pulumi.ResourceHookArgs) -> None:
        await self._turns.finish(args, reconfigured=True)

    async def _left_drained(self) -> Sequence[str]:
        """Return the nodes that an interrupted update has drained, if health checks may need them back first."""
        return await self._preflight.interrupted() if self._topology.rollout.health_checks else ()

    async def _on_machine_error(self, args: pulumi.ErrorHookArgs) -> bool:
        if args.failed_operation == "update":
            node = self._topology.node(args.name)
            if not await self._machine.is_running_again(node, self._turns[node.name]):
                pulumi.log.warn(describe_stopped_machine(node))
            return await self._turns.fail(args)
        if args.failed_operation == "create":
            pulumi.log.warn(
                f"{args.name}: its machine could not be created; remove the cause and run `up` again, which replaces"
                " what is left of it (docs/how-to/nodes.md#if-a-machine-cannot-be-created)"
            )
        return False

    async def _prepare_join(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        if self._topology.migration:
            await self._migration.wait_until_can_join(node)
        if node.is_controlplane and any(held.is_controlplane for held in self._whole.held):
            # No other gate waits for a held member, and etcd adds none while one is down.
            await wait_to_join(
                node, self._context.control_planes, await self._credentials(), wait_options=self._wait_options
            )
        if node.is_controlplane:
            await self._firewalls.open_control_planes()
        await self._prepare_apply(args, node)

    async def _prepare_apply(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        if self._topology.migration and NodeFacts(self._topology, node).vip:
            await self._migration.wait_for_vip_release(node)
        if not await self._inspect(node):
            await self._effects.reject_known_failure(node, await config_in(args.new_inputs))
        await self._apply.prepare(node, args.new_inputs, self._turns[node.name])
        await self._network.try_change(node, await config_in(args.new_inputs))

    async def _inspect(self, node: Node) -> bool:
        """Check a node's hardware and note its faults, before its config is applied. Return whether it is new."""
        is_new = await self.probe.wait_for_response(node)
        if not is_new:
            await self._network.record(node)
        await self._hardware.check(node, is_new=is_new)
        await self._effects.record(node, is_new=is_new)
        return is_new

    async def _prepare_machine(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        await self._effects.record(node)
        await self._machine.prepare(args, node, self._turns[node.name])

    async def _prepare_upgrade(self, node: Node) -> None:
        await self._effects.record(node)
        if not (turn := self._turns[node.name]).shared:
            await self._shared.prepare_upgrade(node)
            return
        try:
            await self._shared.run(node, turn)
        except Exception:
            await self._turns.uncordon(node, wait=False)
            raise

    async def _wait_for_removals(self) -> None:
        """Wait until replaced control planes have left etcd, because two going down at once could cost quorum.

        A joining node must not wait for this: the next control plane only leaves once that node votes.
        """
        await self._cluster_prepared()
        memberships = (self.registry.memberships.get(node.name) for node in self._topology.controlplanes)
        await asyncio.gather(*(membership.urn.future() for membership in memberships if membership))

    async def _prepare_cluster(self) -> None:
        """Run the steps that precede the first rollout slot."""
        async with self._uncordoning:  # waits for the early removal of leftover cordons
            await self._firewalls.open_all()
        await self._remove_dead_nodes()

    async def _remove_dead_nodes(self) -> None:
        async def remove(node: Node) -> None:
            if await remove_dead_member(self._whole, node, await self._credentials()):
                self._retiring = [other for other in self._retiring if other != node]

        await asyncio.gather(*map(remove, self._retiring))

    async def _credentials(self) -> Credentials:
        credentials = await self._credentials_output.future()
        assert credentials is not None  # noqa: S101 - hooks run only in updates, where secrets are known
        return credentials


def _shareable(steps: Sequence[Step]) -> dict[StepKind, Step]:
    return {step.kind: step for step in steps}
