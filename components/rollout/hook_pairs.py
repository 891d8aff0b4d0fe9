"""Carry a node's operation from the hook before a provider's step to the hook after it."""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cached_property, partial

import pulumi

from talos_stacks.core import progress
from talos_stacks.lifecycle.health.polling import report_heartbeats
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.order import TimeLimitReached
from talos_stacks.lifecycle.rollout.plan import RolloutStep, StepKind
from talos_stacks.lifecycle.rollout.scheduler import NodeChange
from talos_stacks.topology import Node

from ..runtime.messages import log_info
from .context import Planner, RolloutContext, RolloutPart, wait_for_steps
from .gates import Gates
from .time_limit import TimeLimit
lazy from .shared_drain import SharedDrain

ResourcesOf = Callable[[str], Iterable[pulumi.Resource | None]]
"""Returns the resources that make one kind of change, for the node with this name."""


class HookPairs(RolloutPart):
    """The operations that a hook has begun. Each ends when its node has passed the gates after it, or has failed."""

    def __init__(self, context: RolloutContext, planner: Planner, gates: Gates, time_limit: TimeLimit) -> None:
        super().__init__(context)
        self.context = context
        self.planner = planner
        self.gates = gates
        self.time_limit = time_limit
        self._begun: dict[str, NodeOperation] = {}
        self._taken_early: set[tuple[str, StepKind]] = set()

    @cached_property
    def shared_drain(self) -> SharedDrain:
        return SharedDrain(self._context, self.planner, self.gates)

    def current(self, node: Node) -> NodeOperation:
        """Return the operation that a node has begun, or an empty one."""
        return self._begun.get(node.name) or NodeOperation(node, needs_slot=False)

    def has_taken_early(self, node: Node, kind: StepKind) -> bool:
        return (node.name, kind) in self._taken_early

    async def begin(self, operation: NodeOperation) -> None:
        node = operation.node
        operation.change = replace(operation.change, may_begin=partial(self.time_limit.may_begin, operation))
        self.time_limit.enter(node)
        try:
            if self.time_limit.has_stopped:  # The program may exit at any moment, even during a step without a slot.
                raise TimeLimitReached([node.name])
            await self.gates.runner.begin(operation)
        except TimeLimitReached:
            self.time_limit.leave(node)
            stop = await self.time_limit.stop_before([node.name])
            self.gates.scheduler.require_no_failure(node)
            raise stop from None
        except BaseException:
            self.time_limit.leave(node, failed=True)
            raise
        self.time_limit.record(operation)
        self._begun[node.name] = operation

    async def finish(self, args: pulumi.ResourceHookArgs) -> None:
        """Run the second half of a node's operation, if it has begun one."""
        await self.finish_node(args.name)

    async def finish_node(self, name: str) -> None:
        """Run the second half of an operation in which no provider takes a step."""
        if operation := self._begun.pop(name, None):
            try:
                await self.gates.runner.finish(operation)
            except BaseException:
                self.time_limit.leave(operation.node, failed=True)
                raise
            self.time_limit.leave(operation.node)
            self._taken_early.update((name, kind) for kind in operation.shared)

    async def fail(self, args: pulumi.ErrorHookArgs | pulumi.ResourceHookArgs) -> bool:
        if operation := self._begun.pop(args.name, None):
            try:
                await self.gates.runner.fail(operation)
            finally:
                self.time_limit.leave(operation.node, failed=True)
        return False  # Do not retry.

    async def share_drain(self, operation: NodeOperation, steps: Sequence[RolloutStep]) -> None:
        operation.shared = {step.kind: step for step in steps}
        if StepKind.CONFIG in operation.shared:
            operation.config = await self.planner.early_config(operation.node)

    async def describe(self, operation: NodeOperation, resources_of: ResourcesOf) -> NodeChange:
        """Note an operation's place in the plan, and describe it to the scheduler. A migration has its own order."""

        async def wait_until_done(name: str) -> None:
            if name in self._state.joined:
                await wait_for_steps(filter(None, resources_of(name)))

        kind = operation.kind
        plan = await self.planner.plan()
        step = next((step for step in plan.steps.get(operation.node.name, ()) if step.kind is kind), None)
        kinds = dict.fromkeys(filter(None, (kind, *operation.shared)))
        operation.is_live = kind is StepKind.CONFIG and not (step and step.reboots)
        later = [other for other in plan.steps_after(operation.node.name, kind) if other not in kinds]
        # A config after a Kubernetes upgrade comes too late to help, because all nodes go before it.
        operation.has_later_step = bool(later) and later[0] is not StepKind.KUBERNETES
        soaked_as = " and ".join(kinds)  # Each combination has its own soak.
        if kind is StepKind.CONFIG and step is None:
            soaked_as = ""
        if self._topology.migration:
            return NodeChange(soaked_as)
        nodes = await self.planner.changing_nodes() if step else None
        return NodeChange(
            soaked_as, wait_until_done, nodes, takes_down=bool(step and (step.reboots or step.restarts_etcd))
        )


def start_heartbeat(operation: NodeOperation) -> None:
    """Log periodically while the provider changes the node, because the provider logs nothing."""

    async def log_until_canceled() -> None:
        async with report_heartbeats(log_info, partial(progress.still_waiting, operation.node, "the provider")):
            await asyncio.Event().wait()

    operation.provider_step.callback(asyncio.create_task(log_until_canceled()).cancel)
