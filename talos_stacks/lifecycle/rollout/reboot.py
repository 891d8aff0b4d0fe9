"""Reboot nodes in the order of a rollout, and through its gates."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import AsyncExitStack

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.models import Stage
from talos_stacks.health.polling import WaitOptions, label
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, marker_and_cordon, operation_context
from talos_stacks.lifecycle.node.quorum_lock import quorum_lock
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import NodeRef, Outage
from talos_stacks.lifecycle.node.staged_config import uncordon_node
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutScheduler, RolloutStopped
from talos_stacks.lifecycle.rollout.soak import Soak
from talos_stacks.lifecycle.rollout.unhealthy_first import HealthSurvey
from talos_stacks.lifecycle.talos_upgrade.interrupted import nodes_by_address
from talos_stacks.topology import Node, Topology

Check = Callable[[], Awaitable[None]]


class RollingReboot:
    """One rolling reboot. ``rebooted`` names the nodes that have passed all their gates so far."""

    def __init__(
        self,
        topology: Topology,
        deployed: Collection[str],
        credentials: Credentials,
        wait_options: WaitOptions,
    ) -> None:
        """``deployed`` names the nodes in the state."""
        self._topology, self._credentials, self._wait_options = topology, credentials, wait_options
        retiring = (node for node in topology.retiring if node.is_controlplane and node.name in deployed)
        self._members = (*topology.members, *retiring)
        leaving = self._members[len(topology.controlplanes) :]
        self._probe = probe = HealthProbe(topology, leaving, self._get_credentials, wait_options)
        soak = Soak.of(topology, self._members, self._get_credentials, wait_options)
        self._scheduler = RolloutScheduler(topology, probe, HealthSurvey(probe, topology.nodes), soak)
        self.rebooted: list[str] = []

    async def run(self, names: Collection[str], check_no_update: Check) -> None:
        """Reboot the control planes among these nodes, then the workers. After a failure, no other node starts.

        ``check_no_update`` raises if an update of the stack runs. Raises OperationError, NotReady and TalosError.
        """
        nodes = [self._topology.node(name) for name in RolloutOrder.of(self._topology).positions if name in names]
        interrupted = await self._find_interrupted(nodes)
        for is_controlplane in (True, False):
            group = (node for node in nodes if node.is_controlplane is is_controlplane)
            reboots = (self._reboot(node, interrupted, check_no_update) for node in group)
            for result in await asyncio.gather(*reboots, return_exceptions=True):
                if isinstance(result, BaseException) and not isinstance(result, RolloutStopped):
                    raise result

    async def _find_interrupted(self, nodes: Sequence[Node]) -> list[str]:
        """Return the nodes that are still drained. Raises OperationError if a reboot could boot another version."""
        found = await nodes_by_address([NodeRef.of(node) for node in self._members], self._credentials) or {}
        states = {node.name: marker_and_cordon(found.get(str(node.address))) for node in nodes}
        if upgrading := [name for name, (marker, _) in states.items() if marker]:
            raise OperationError(
                f"{', '.join(upgrading)}: a Talos upgrade is unfinished; run `talos-stacks up --refresh` first"
            )
        return [name for name, (_, is_cordoned) in states.items() if is_cordoned]

    async def _reboot(self, node: Node, interrupted: Collection[str], check_no_update: Check) -> None:
        task, was_ready = Outage(**outage_fields(self._topology, node, self._members)), False

        async def reboot(_: Node) -> None:
            nonlocal was_ready
            await check_no_update()
            await self._probe.wait_for_response(node)
            was_ready = await self._drain_and_reboot(task)

        async def finish(_: Node) -> None:
            if was_ready:
                await self._probe.wait_until_ready(node)
            if not await uncordon_node(task, self._credentials, self._wait_options):
                raise OperationError(f"{label(node)}: may still be cordoned; run `kubectl uncordon {node.name}`")
            if was_ready:
                async with operation_context(task.timeout, self._credentials, self._wait_options.report) as context:
                    await MachineNode(task, *context).wait_for_recovery()

        await self._scheduler.acquire(node, reboot, interrupted=interrupted, change=NodeChange("reboot"))
        await self._scheduler.release_when_healthy(node, after=finish)
        self.rebooted.append(node.name)
        self._wait_options.report(f"{label(node)}: is back")

    async def _drain_and_reboot(self, task: Outage) -> bool:
        """Return whether the node was ready. Otherwise it is not drained, because the reboot may be its fix."""
        report = self._wait_options.report
        async with AsyncExitStack() as stack:
            context = operation_context(task.timeout, self._credentials, report)
            client_pool, wait_options = await stack.enter_async_context(context)
            if task.is_control_plane:
                await stack.enter_async_context(quorum_lock(task.machine, self._credentials, wait_options))
            node_reboot = NodeReboot(task, MachineNode(task, client_pool, wait_options), client_pool, wait_options)
            client = await client_pool.client(task.machine)
            boot, status = await client.boot_id(), await client.machine_status()
            is_ready = status.stage is Stage.RUNNING and status.ready
            report(f"{label(task.machine)}: next: {'drain and reboot' if is_ready else 'reboot, without a drain'}")
            async with node_reboot.drained(drain_pods=is_ready):
                await node_reboot.reboot(boot)
            await node_reboot.wait_for_reboot(boot)
        return is_ready

    async def _get_credentials(self) -> Credentials:
        return self._credentials
