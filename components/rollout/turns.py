"""What every change of a node goes through, whichever resource makes it."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack
from functools import partial
from typing import TYPE_CHECKING

import pulumi

from talos_stacks import progress
from talos_stacks.health.polling import report_heartbeats
from talos_stacks.health.probes import NODE_PROBE
from talos_stacks.lifecycle.node.spec import Task
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, NodeStep, RolloutScheduler
from talos_stacks.lifecycle.rollout.steps import StepKind
from talos_stacks.topology import Node

from .context import NodeTurn, RolloutContext, RolloutPart
from .planner import Planner
from .registry import wait_for_steps
from .workload_gate import WorkloadGate

if TYPE_CHECKING:
    from .effect_gate import EffectGate
    from .network_gate import NetworkGate


class NodeTurns(RolloutPart):
    """The current turn of each node. It ends when the node has passed its health gate, or has failed."""

    def __init__(
        self,
        context: RolloutContext,
        planner: Planner,
        scheduler: RolloutScheduler,
        probe: HealthProbe,
        workload: WorkloadGate,
        *,
        effects: Callable[[], "EffectGate"],
        network: Callable[[], "NetworkGate"],
    ) -> None:
        """``effects`` and ``network`` return gates that a preview does not load."""
        super().__init__(context)
        self._planner, self._scheduler, self._probe, self._workload = planner, scheduler, probe, workload
        self._effects, self._network = effects, network
        self._turns: defaultdict[str, NodeTurn] = defaultdict(NodeTurn)
        self.taken_early: set[tuple[str, StepKind]] = set()
        """The steps that each node has finished in a shared drain."""

    def __getitem__(self, name: str) -> NodeTurn:
        """Return a node's current turn."""
        return self._turns[name]

    async def describe(
        self, node: Node, kind: StepKind, resources_of: Callable[[str], Iterable[pulumi.Resource | None]]
    ) -> NodeChange:
        """Describe a node's step to the scheduler. A migration has its own order."""

        async def wait_until_done(name: str) -> None:
            if name in self._state.joined:
                await wait_for_steps(filter(None, resources_of(name)))

        plan = await self._planner.plan()
        step = next((step for step in plan.steps.get(node.name, ()) if step.kind is kind), None)
        soaked_as = " and ".join(dict.fromkeys((kind, *self[node.name].shared)))  # Each combination has its own soak.
        if kind is StepKind.CONFIG and step is None:
            soaked_as = ""
        if self._topology.migration:
            return NodeChange(soaked_as)
        nodes = await self._planner.changing_nodes() if step else None
        return NodeChange(soaked_as, wait_until_done, nodes, takes_down=bool(step and step.reboots))

    async def lock_quorum(self, node: Node) -> None:
        """Block etcd member removals until the platform is done: etcd cannot see that this node is about to stop."""
        from talos_stacks.lifecycle.node.quorum_lock import quorum_lock  # not needed in a preview

        async with AsyncExitStack() as lock:
            await lock.enter_async_context(quorum_lock(node, await self._credentials(), self._wait_options))
            await self._probe.wait_until_safe_to_reboot(node)
            turn = self._turns[node.name]
            turn.provider_step.push_async_exit(lock.pop_all())
            turn.holds_quorum_lock = True

    def start_heartbeat(self, node: Node) -> None:
        """Log periodically while the provider changes the node, because the provider logs nothing."""

        async def log_until_canceled() -> None:
            async with report_heartbeats(pulumi.log.info, partial(progress.still_waiting, node, "the provider")):
                await asyncio.Event().wait()

        self._turns[node.name].provider_step.callback(asyncio.create_task(log_until_canceled()).cancel)

    async def end_provider_step(self, node: Node) -> None:
        """Stop the heartbeat, and release the quorum lock."""
        await self._turns[node.name].provider_step.aclose()

    async def finish(
        self,
        args: pulumi.ResourceHookArgs,
        *,
        first: NodeStep | None = None,
        reconfigured: bool = False,
        has_restarted: bool = False,
    ) -> None:
        """Wait until the node is healthy, and end its turn. ``first`` precedes that, if the node holds a slot."""
        node, turn, is_healthy = self._topology.node(args.name), self._turns[args.name], False

        async def settle(_: Node) -> None:
            if first:
                await first(node)
            await self._network().settle(node)

        await self.end_provider_step(node)
        try:
            await self._scheduler.release_when_healthy(
                node,
                ready=turn.prior.was_ready,
                reconfigured=reconfigured,
                has_restarted=has_restarted,
                before=settle,
                after=self._verify,
            )
            is_healthy = True
            self.taken_early.update((node.name, kind) for kind in turn.shared)
        finally:
            if turn.is_powered_off and turn.shared and not is_healthy:
                pulumi.log.warn(
                    f"{node.name}: may be ahead of the state; if you undo this change, run `talos-stacks up --refresh`"
                )
            await self.uncordon(node, wait=is_healthy)
            del self._turns[node.name]

    async def fail(self, args: pulumi.ErrorHookArgs | pulumi.ResourceHookArgs) -> bool:
        """Stop the rollout, because the provider has failed."""
        node = self._topology.node(args.name)
        await self.end_provider_step(node)
        await self._scheduler.fail(node)
        await self.uncordon(node, wait=False)
        return False  # Do not retry.

    async def uncordon(self, node: Node, *, wait: bool) -> None:
        """Remove the cordon of this or an interrupted change. ``wait`` gives the Kubernetes API the full timeout."""
        from talos_stacks.lifecycle.node.staged_config import uncordon_node  # not needed in a preview

        turn = self._turns[node.name]
        if not turn.may_be_cordoned:
            return
        turn.may_be_cordoned = False
        task = Task(**task_fields(self._topology, node, self._control_planes))
        if not await uncordon_node(task, await self._credentials(), self._wait_options if wait else NODE_PROBE):
            pulumi.log.warn(f"{node.name}: may still be cordoned; the next successful update uncordons it")

    async def _verify(self, node: Node) -> None:
        """Wait for the config's effects. If a ready Node was taken down, also wait for the workload to recover."""
        await self._effects().wait(node)
        if self._turns[node.name].prior.was_serving:
            await self.uncordon(node, wait=True)  # before the next drain, the recovery of storage pods and a soak
            await self._workload.wait_for_recovery(node)
