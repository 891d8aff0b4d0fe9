"""The checks of the workload at the end of an update."""

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart, as_run_error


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
                recovery = (await self._probe.gates()).recovery
                members = {*self._context.held, *(node.name for node in self._topology.nodes)}
                # A retirement follows this wait, and may be what repairs the damage of an earlier update.
                will_retire = any(node.name in self._state.memberships for node in self._topology.retiring)
                await recovery.finish(recovery.changed if will_retire else None, members)
            if self._replaced and not await self._probe.find_unhealthy(self._topology.nodes):
                await self._wait_for_workload(self._replaced[-1])

    async def _warn_about_erased_disks(self) -> None:
        from talos_stacks.lifecycle.node.losses import describe_erased_disks

        replaced = [node.name for node in self._replaced]
        control_planes = [NodeRef.of(node) for node in self._control_planes]
        for message, hint in await describe_erased_disks(control_planes, await self._credentials(), replaced):
            pulumi.log.warn(f"{message}; {hint}")

    async def _wait_for_workload(self, node: Node) -> None:
        from talos_stacks.lifecycle.node.kubernetes_node import MachineNode  # not needed in a preview

        task = NodeTask(**task_fields(self._topology, node, self._control_planes))
        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            await MachineNode(task, client_pool, self._wait_options).wait_for_workload()
