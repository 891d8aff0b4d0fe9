"""The hooks around a change that a platform's provider makes to a node's machine."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.concurrency import Once
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.lifecycle.health.quorum import is_outage_accepted
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import RolloutStep, StepKind
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from talos_stacks.state.blank_machines import blank_machines
from talos_stacks.topology import Node
lazy from talos_stacks.lifecycle.node.machine_change import VolumeGrowth, prepare_power_off

from ..runtime.messages import as_run_error
from .context import wait_for_steps, warn_of_deviation
from .hook_pairs import HookPairs, ResourcesOf, start_heartbeat
from .preparation import NodeHooks, Preparation


@dataclass(frozen=True)
class PowerBehavior:
    """How a platform's provider treats the power of a machine in an update."""

    powers_off: Callable[[pulumi.ResourceHookArgs], bool] = lambda _: False
    """Returns whether an update powers the machine off."""
    starts_stopped_machines: bool = False
    """Whether an update ends by starting a machine that is off. Only then may Talos be shut down first."""
    is_running: Callable[[str], Awaitable[bool | None]] | None = None
    """Returns whether the platform reports a node's machine as running, or None if that is unknown."""
    check_update: Callable[[pulumi.ResourceHookArgs], Awaitable[None]] | None = None
    """Raises ``pulumi.RunError`` if the platform would reject an update."""
    rewires: Callable[[pulumi.ResourceHookArgs], bool] = lambda _: False
    """Returns whether an update attaches the machine to another network. Its node then changes alone."""
    confirm_update: Callable[[str], Awaitable[None]] | None = None
    """Raises ``pulumi.RunError`` if the platform does not show the update of a node's machine."""
    is_kept_running: Callable[[str], Awaitable[bool]] | None = None
    """Returns whether the platform would start a node's machine again after Talos has shut down, as HA does."""
    is_unnoticed: Callable[[pulumi.ResourceHookArgs], bool] = lambda _: False
    """Returns whether an update changes nothing that a running node uses."""
    find_resized: Callable[[], Awaitable[Collection[str]]] | None = None
    """Returns the nodes whose machines are known to be powered off by this update, before their hooks run."""


class MachineHooks(NodeHooks):
    """Drains and shuts down a node before its platform powers the machine off."""

    def __init__(
        self, pairs: HookPairs, preparation: Preparation, power: PowerBehavior, rebooting: Collection[str]
    ) -> None:
        """``rebooting`` names the nodes on which a volume fills its larger disk only at a boot."""
        super().__init__(pairs, preparation)
        self._power = power
        self._blank_machines = blank_machines(self._topology, self._state.configured)
        self._growing = self._context.growing
        self._rebooting = rebooting
        self._updated: set[str] = set()
        self._started: list[Node] = []  # the stopped control planes that change without a slot
        self._grown = {name: Once(partial(self._grow_without_update, name)) for name in self._growing}

    async def grow_volumes(self, node: Node) -> None:
        """Grow a node's volumes on disks that are resources of their own, or that an interrupted update has resized."""
        if node.name in self._grown and not is_partial_update(pulumi.get_stack()):
            await self._grown[node.name]()

    async def before_change(self, args: pulumi.ResourceHookArgs) -> None:
        self._updated.add(args.name)
        operation = await self._describe_change(args, self._topology.node(args.name))
        await self._pairs.begin(operation)
        start_heartbeat(operation)

    async def after_change(self, args: pulumi.ResourceHookArgs) -> None:
        """Finish the change, unless it has left the machine off, or the platform does not show it."""
        operation = self._pairs.current(self._topology.node(args.name))
        try:
            if await self._is_running_again(operation) is False:
                raise pulumi.RunError(describe_stopped_machine(operation.node))
            if self._power.confirm_update:
                await self._power.confirm_update(args.name)
        except pulumi.RunError:
            await self._pairs.fail(args)
            raise
        try:
            await self._pairs.finish(args)
        except Exception:
            if operation.change.is_exclusive:
                pulumi.log.warn(
                    f"{args.name}: its machine has another bridge or VLAN now; if that has cut the node off, restore"
                    " the keys and run `talos-stacks up`, which changes this node first"
                )
            raise
        if operation.node in self._started:
            await self._wait_for_started()

    async def on_error(self, args: pulumi.ErrorHookArgs) -> bool:
        """Stop the rollout after a failed update or deletion, and explain a failed creation."""
        if args.failed_operation == "update":
            operation = self._pairs.current(self._topology.node(args.name))
            if not await self._is_running_again(operation):
                pulumi.log.warn(describe_stopped_machine(operation.node))
            return await self._pairs.fail(args)
        if args.failed_operation == "delete" and self._topology.rollout.hooks.commands:
            # Deletions come last, and the program would end as if the update had succeeded.
            await (await self._probe.gates()).hooks.abandon_rollout(self._pairs.gates.scheduler.is_changing)
        if args.failed_operation == "create":
            pulumi.log.warn(
                f"{args.name}: its machine could not be created; remove the cause and run `up` again, which replaces"
                " what is left of it (docs/how-to/nodes.md#if-a-machine-cannot-be-created)"
            )
        return False

    async def _describe_change(self, args: pulumi.ResourceHookArgs, node: Node) -> NodeOperation:
        if self._power.is_unnoticed(args) and node.name not in self._growing:
            return NodeOperation(node, needs_slot=False)
        is_blank = node.name in self._blank_machines and not await self._probe.is_configured(node)
        if is_blank or await self._preparation.etcd_exists() is False:
            return NodeOperation(node, needs_slot=False)
        action = partial(self._prepare_power_off, args)
        accepts_outage = is_outage_accepted(self._control_planes, accept_loss=self._topology.rollout.accept_quorum_loss)
        if node.is_controlplane and accepts_outage and not await self._probe.is_configured(node):
            # A failed change may have left it off. Etcd then has no quorum to check until this change starts it.
            return NodeOperation(node, StepKind.MACHINE, action, needs_slot=False)
        if await self._is_stopped_in_outage(node):
            self._started.append(node)
            return NodeOperation(node, StepKind.MACHINE, action, needs_slot=False, is_powered_off=True)
        operation = NodeOperation(node, StepKind.MACHINE, action, follow_up=self._continue_drain, locks_quorum=True)
        takes_down = self._power.powers_off(args) or node.name in self._rebooting
        machines = {name: machine.resources for name, machine in self._registry.machines.items()}
        await self._schedule(operation, lambda name: machines.get(name, ()), takes_down=takes_down)
        operation.change = replace(operation.change, is_exclusive=self._power.rewires(args))
        return operation

    async def _is_stopped(self, node: Node) -> bool:
        return self._power.is_running is not None and await self._power.is_running(node.name) is False

    async def _is_stopped_in_outage(self, node: Node) -> bool:
        """Return whether a control plane is off while another is unhealthy. The gates could then be waiting for it."""
        if not node.is_controlplane or not await self._is_stopped(node):
            return False
        unhealthy = await self._probe.find_unhealthy(self._topology.controlplanes)
        return node.name in unhealthy and len(unhealthy) > 1

    async def _wait_for_started(self) -> None:
        """Once no control plane is off, wait for those that were. An earlier wait could hold up the next start."""
        for node in self._topology.controlplanes:
            if node.name not in self._blank_machines and await self._is_stopped(node):
                return
        for node in self._started:
            await self._probe.wait_until_healthy(node)

    async def _schedule(self, operation: NodeOperation, resources_of: ResourcesOf, *, takes_down: bool) -> None:
        node = operation.node
        await self._preparation.prepare_cluster()
        operation.interrupted = await self._preparation.interrupted()
        if takes_down:
            await self._pairs.share_drain(operation, await self._steps_after_power_off(node))
        if StepKind.UPGRADE in operation.shared:
            operation.interrupted = await self._preparation.start_upgrades(operation.node)
        operation.change = replace(await self._pairs.describe(operation, resources_of), takes_down=takes_down)

    async def _grow_without_update(self, name: str) -> None:
        node = self._topology.node(name)
        resources = self._registry.machines[name].resources
        await wait_for_steps(resources)
        ids = [await resource.id.future() for resource in resources if isinstance(resource, pulumi.CustomResource)]
        if name in self._updated or not all(ids):  # A resource has no ID if its step has failed.
            return
        if not node.is_controlplane:
            for control_plane in self._topology.controlplanes:
                await self.grow_volumes(control_plane)
        operation = NodeOperation(node, StepKind.MACHINE, follow_up=self._continue_drain)
        with as_run_error(NotReady, OperationError, RolloutStopped):
            if await self._wait_for_response(node):
                return
            growth = await self._growth(operation)
            if name not in self._rebooting:
                await growth.verify()
                return
            if not await growth.needs_reboot():
                return
            await self._schedule(operation, lambda peer: [self._registry.memberships.get(peer)], takes_down=True)
            await self._pairs.begin(operation)
            await self._pairs.finish_node(name)

    async def _growth(self, operation: NodeOperation) -> VolumeGrowth:
        task = self._outage(operation.node)
        if operation.prior.was_serving:  # The checks have passed before the drain, and need not pass without the node.
            task = replace(task, health_checks=task.health_checks.passed())
        disk_sizes = self._growing[operation.node.name]
        return VolumeGrowth(task, disk_sizes, await self._credentials(), self._wait_options.report)

    async def _steps_after_power_off(self, node: Node) -> Sequence[RolloutStep]:
        """Return the steps that share the drain of a machine change, unless that could hold up a repair."""
        planner = self._pairs.planner
        steps = (await planner.plan_with_power_off(node)).sharing_drain(node.name, StepKind.MACHINE)
        if not steps:
            return ()
        needed = [node]
        if node.is_controlplane:
            # The machine change of an unhealthy worker follows those of the control planes, and an upgrade may need it.
            joining = (await planner.plan()).nodes_with(StepKind.JOIN)
            needed = [other for other in self._topology.nodes if other.name not in joining]
        for other in needed:
            if await self._gates.survey.is_unhealthy(other):
                warn_of_deviation(node, f"is drained again after its machine change, because {other.name} is unhealthy")
                return ()
        return steps

    async def _prepare_power_off(self, args: pulumi.ResourceHookArgs, operation: NodeOperation) -> None:
        """Drain the node and shut it down, as far as the update needs and the provider allows."""
        node = operation.node
        if self._power.check_update:  # again, because the node may have waited long for its slot
            await self._power.check_update(args)
        if not self._power.powers_off(args):
            return
        is_running = partial(self._power.is_running, node.name) if self._power.is_running else None
        if self._power.starts_stopped_machines and is_running and await is_running() is None:
            raise pulumi.RunError(f"{node.name}: not drained, because the platform does not report its power state")
        shut_down = self._power.starts_stopped_machines
        if self._power.is_kept_running and await self._power.is_kept_running(node.name):
            shut_down = False
        operation.prior = await prepare_power_off(
            self._outage(node),
            await self._credentials(),
            self._wait_options.report,
            shut_down=shut_down,
            is_running=is_running,
            holds_quorum_lock=operation.holds_quorum_lock,
        )
        operation.is_powered_off = True
        operation.may_be_cordoned = True

    async def _continue_drain(self, operation: NodeOperation) -> None:
        if operation.shared:
            await self._probe.wait_until_healthy(operation.node)
            await self._pairs.shared_drain.run(operation)
        if operation.node.name in self._growing:
            growth = await self._growth(operation)
            if operation.node.name in self._rebooting and await growth.needs_reboot():
                operation.may_be_cordoned = True
                operation.note_outage(await growth.reboot())
            await growth.verify()

    async def _is_running_again(self, operation: NodeOperation) -> bool | None:
        """Return whether a machine runs after a change that may have powered it off, or None if that is unknown."""
        if not operation.is_powered_off:
            return True
        return await self._power.is_running(operation.node.name) if self._power.is_running else None


def describe_stopped_machine(node: Node) -> str:
    return (
        f"{node.name}: its machine was stopped for this change, and the platform does not report it as running again;"
        " start it there, or run `talos-stacks up --refresh`"
    )
