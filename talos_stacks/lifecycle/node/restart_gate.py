"""Roll out a change of secrets that restarts the kubelet and the static pods, one machine at a time."""

import asyncio
from collections.abc import Sequence

from talos_stacks.lifecycle.health.conditions import WORKER, control_plane_checks
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.health.propagation import SETTLE
from talos_stacks.lifecycle.health.workload.spec import DEFAULT_WORKLOAD_CHECK, WorkloadCheck
from talos_stacks.lifecycle.node import decision
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import Change, ConfigUpdater

_RESTART = decision.Change.live("the secrets")


class RollingRestart:
    """Changes machines behind health gates. Methods raise NotReady, TalosError and OperationError."""

    def __init__(
        self,
        control_planes: Sequence[NodeRef],
        workers: Sequence[NodeRef],
        machines: ConfigUpdater,
        wait_options: WaitOptions,
        check: WorkloadCheck = DEFAULT_WORKLOAD_CHECK,
    ) -> None:
        """All machines must accept clients of the newest Talos CA."""
        self._control_planes = control_planes
        self._workers = workers
        self._machines = machines
        self._wait_options = wait_options
        self._gates = NodeGates(control_planes, machines.newest_credentials, wait_options, check)

    async def wait_until_can_begin(self) -> None:
        """Pass the gates of all machines once, without changing any."""
        workers = [worker for worker in self._machines.running(self._workers) if not self._machines.is_leaving(worker)]
        control_planes = self._machines.running(self._control_planes)
        checks = [*control_plane_checks(control_planes), *((worker, WORKER) for worker in workers)]
        await wait(checks, self._machines.newest_credentials, wait_options=self._wait_options)
        await self._gates.leases.wait_for_unverified([*control_planes, *workers])
        for machine in (*control_planes, *workers):
            await self._gates.wait_for_turn(machine, _RESTART)

    async def change_control_planes(self, change: Change, message: str) -> None:
        """Change each control plane while all are healthy, including one that an interrupted run has changed."""
        await self._machines.detect_skipped(self._control_planes)
        await self._wait_for_control_planes()
        for machine in self._machines.running(self._control_planes):
            if await self._apply(machine, change, message):
                await self._wait_for_control_planes()
            await self._wait_for_lease(machine)

    async def change_worker(self, worker: NodeRef, change: Change, message: str) -> None:
        """Change a worker and wait for its new kubelet, also if an interrupted run has changed it."""
        await self._apply(worker, change, message)
        if not self._gates.leases.is_required(worker) and self._machines.is_leaving(worker):
            return  # It did not work before, and its removal follows the rotation.
        checks = [(machine, WORKER) for machine in self._machines.running([worker])]
        await wait(checks, self._machines.newest_credentials, wait_options=self._wait_options)
        await self._wait_for_lease(worker)

    async def change_all(self, change: Change, message: str) -> None:
        """Change the control planes, then the workers."""
        await self.change_control_planes(change, message)
        for worker in self._machines.running(self._workers):
            await self.change_worker(worker, change, message)
        await self._gates.recovery.confirm()

    async def _apply(self, machine: NodeRef, change: Change, message: str) -> bool:
        await self._gates.before(machine, _RESTART)
        changed = await self._machines.apply_change(machine, change, message)
        if changed:
            await asyncio.sleep(SETTLE)
        return changed

    async def _wait_for_lease(self, machine: NodeRef) -> None:
        if self._machines.running([machine]):
            await self._gates.after(machine)
            await self._gates.leases.wait_for_unverified([machine])

    async def _wait_for_control_planes(self) -> None:
        checks = control_plane_checks(self._machines.running(self._control_planes))
        await wait(checks, self._machines.newest_credentials, wait_options=self._wait_options)
