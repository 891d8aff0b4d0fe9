"""What is registered after what in a living cluster: releases of Talos, then Kubernetes, then configurations.

Control planes come before workers each time, and sick workers before healthy ones. All of it waits here and not only in
a hook: a waiting hook holds one of the engine's few steps at a time (`--parallel`), which others need.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence

import pulumi

from talos_stacks.machineconfig import Plan
from talos_stacks.topology import Node

from ..state.deployed import Record, Running, kubernetes_images
from .hooks import Rollout

Dependencies = pulumi.Input[Sequence[pulumi.Resource]]
ByNode = Mapping[str, pulumi.Resource]


class Order:
    """Owns what the changes of one run depend on. A preview asks no machine."""

    def __init__(
        self, plan: Plan, rollout: Rollout, record: Record, configurations: Mapping[str, pulumi.Output[str]]
    ) -> None:
        """Know nothing of the resources yet."""
        self._plan = plan
        self._rollout = rollout
        self._record = record
        self._configurations = configurations
        self._releases: ByNode = {}
        self._places = asyncio.Semaphore(2 * plan.topology.rollout.workers_at_once)
        self._applied: ByNode = {}
        self._kubernetes: pulumi.Resource | None = None
        self._moving: asyncio.Task[bool] | None = None

    def resources_are(self, *, releases: ByNode, applied: ByNode) -> None:
        """Name what workers of a living cluster wait for."""
        self._releases, self._applied = releases, applied

    def kubernetes_is(self, kubernetes: pulumi.Resource) -> None:
        """Name what the configurations of a living cluster wait for, where it changes."""
        self._kubernetes = kubernetes

    def release(self, node: Node, *earlier: pulumi.Resource) -> Dependencies:
        """Return what a release depends on: a worker's waits for what the control planes do before Kubernetes."""

        async def dependencies() -> Sequence[pulumi.Resource]:
            if await self._follows_control_planes(node):
                last = self._releases if await self._moves() else self._applied
                await self._control_planes_have(last)
                await self._queue_for_upgrade(node, earlier, until=last[node.name])
            return list(earlier)

        return list(earlier) if pulumi.runtime.is_dry_run() else pulumi.Output.from_input(dependencies())

    def configuration(self, node: Node, *earlier: pulumi.Resource) -> Dependencies:
        """Return what an apply depends on.

        Kubernetes only where it changes: otherwise a machine that joins again would wait for the releases of others,
        and one of these for it. A preview returns the same resources, because an update plan records them.
        """

        async def dependencies() -> Sequence[pulumi.Resource]:
            if not pulumi.runtime.is_dry_run() and await self._follows_control_planes(node):
                await self._control_planes_have(self._applied)
                await self._queue_for_change(node, earlier)
            return [*earlier, self._kubernetes] if self._kubernetes and await self._moves() else list(earlier)

        return pulumi.Output.from_input(dependencies())

    async def _follows_control_planes(self, node: Node) -> bool:
        """A worker of a living cluster does. Where the control planes do not say whether it lives, the state does."""
        if node.is_controlplane:
            return False
        living = await self._rollout.living()
        return self._record.lives if living is None else living

    async def _control_planes_have(self, resources: ByNode) -> None:
        await _made(resources[node.name] for node in self._plan.topology.controlplanes if node.name in resources)

    async def _queue_for_upgrade(self, node: Node, earlier: Sequence[pulumi.Resource], until: pulumi.Resource) -> None:
        """Give the engine two batches at most: it takes steps as they come, and would leave all applies to the end."""
        running = self._record.releases.get(node.name)
        if running and running != Running.wanted(self._plan, node):
            await _made(earlier)
            await self._rollout.let_the_sick_go_first(node, upgrade=True)
            if self._places.locked() and not await self._rollout.is_configured(node):
                return  # a machine that was replaced only joins, and the pods of those before it may need that
            await self._places.acquire()
            over = asyncio.gather(until.urn.future(), return_exceptions=True)
            over.add_done_callback(lambda _: self._places.release())

    async def _queue_for_change(self, node: Node, earlier: Sequence[pulumi.Resource]) -> None:
        applied, text = self._record.nodes.get(node.name), await self._configurations[node.name].future() or ""
        if applied and applied.text != text and not applied.differs_by_installer_only(text):
            await _made(earlier)
            await self._rollout.let_the_sick_go_first(node, upgrade=False)

    async def _moves(self) -> bool:
        """Look once a run whether a machine that is there gets another image of Kubernetes."""
        if self._moving is None:
            self._moving = asyncio.create_task(self._look())
        return await asyncio.shield(self._moving)

    async def _look(self) -> bool:
        for name, configuration in self._configurations.items():
            has = self._record.runs(name)
            if has and self._images_differ(has, await configuration.future()):
                return True
        return False

    def _images_differ(self, running: Mapping[str, str], configuration: str | None) -> bool:
        if configuration is None:  # unknown in a preview, such as before a rotation
            return any(f":{self._plan.topology.versions.kubernetes}" not in image for image in running.values())
        return running != kubernetes_images(configuration)


async def _made(resources: Iterable[pulumi.Resource]) -> None:
    await asyncio.gather(*(resource.urn.future() for resource in resources))
