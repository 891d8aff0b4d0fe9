"""Wipe data disks on a node that stays in the cluster: drain it, wipe and reboot, verify that, then uncordon it.

Source: Talos v1.13.9. Reset takes only device names, and wipes them before the reboot (``ResetUserDisks``). If a disk
cannot be wiped, the node reboots too, and the caller gets no error.
"""

from dataclasses import dataclass

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import Unmet, healthy_node
from talos_stacks.lifecycle.health.polling import Report, WaitOptions, label, poll_until, wait, warn
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.inspection.disk_identity import DataDisks
from talos_stacks.lifecycle.node.annotations import command_annotation
from talos_stacks.lifecycle.node.kubernetes_node import operation_context
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.wipe_plan import WipePlan, make_plan

_LATE_DISK = 60.0
"""Seconds for which a disk may be missing or unread after the Talos API has started."""


@dataclass(frozen=True)
class Wipe(Outage):
    """The data disks to wipe on a node, by device name, serial, WWID or bus path. The system disk is not allowed."""

    disks: tuple[str, ...]


async def plan_wipe(spec: Wipe, credentials: Credentials, report: Report) -> WipePlan:
    """Resolve the names to disks. Changes nothing. Raises OperationError."""
    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        return await _WipeRun(spec, client_pool, wait_options).plan()


async def wipe(spec: Wipe, credentials: Credentials, report: Report, plan: WipePlan | None = None) -> None:
    """Wipe the disks, or resume that, and wait until the node is back and healthy. Raises OperationError.

    ``plan`` is what the user has confirmed. Without it, the names are resolved now.
    """
    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        run = _WipeRun(spec, client_pool, wait_options)
        await run.execute(plan or await run.plan())


class _WipeRun:
    """One run of the command. A failure leaves the Node's marker, so that a repetition means the same disks."""

    def __init__(self, spec: Wipe, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._spec, self._machine = spec, spec.machine
        self._client_pool, self._wait_options = client_pool, wait_options
        self._outage = NodeOutage(spec, client_pool, wait_options)

    async def plan(self) -> WipePlan:
        await self._outage.calls.current_boot()
        node = await self._outage.read_marked_node()
        annotations = node.annotations if node else {}
        plan = make_plan(self._machine.name, self._spec.disks, await self._read_disks(), annotations)
        if node is None:
            plan.require_stable_names("its Node cannot be read")
        return plan

    async def execute(self, plan: WipePlan) -> None:
        await self._outage.calls.current_boot()
        credentials = self._client_pool.credentials
        leases = self._outage.gates.leases
        await leases.record(self._machine)
        try:
            if plan.resumed:
                self._outage.resume(plan.resumed)
            else:
                await self._wipe(plan)
        except Exception:
            await leases.abandon(self._machine)
            raise
        healthy = healthy_node(is_control_plane=self._spec.is_control_plane)
        await wait([(self._machine, healthy)], credentials, wait_options=self._wait_options)
        await leases.wait(self._machine, has_restarted=True)
        await leases.confirm(self._machine)
        await self._outage.restore(self._outage.prior)
        problem = await self._annotate(command_annotation(None, plan.record(is_finished=True)))
        if problem and self._outage.prior.was_serving:
            self._warn(f"the next wipe of these disks may count as a repetition of this one, because {problem}")
        await self._outage.wait_for_erased_workloads()

    async def _wipe(self, plan: WipePlan) -> None:
        plan.locate(await self._read_disks())  # so that the node is not drained in vain
        boot = ""

        async def reset() -> None:
            nonlocal boot
            marker = self._outage.marker(plan.command, await self._outage.calls.current_boot())
            if problem := await self._annotate(command_annotation(marker, plan.record(is_finished=False))):
                plan.require_stable_names(problem)
                self._warn(f"an interrupted wipe would start over, because {problem}")
            current = await self._read_disks()
            device_names = plan.locate(current)
            boot = current.boot
            client = await self._client_pool.client(self._machine)
            with ignore_lost_connection():
                await client.reset(graceful=False, reboot=True, mode=WipeMode.USER_DISKS, user_disks=device_names)

        await self._outage.take_down(Disruption.WIPE, reset, lambda: self._outage.calls.wait_for_reboot(boot))
        async with self._outage.node.uncordon_on_error():
            await self._verify(plan)

    async def _verify(self, plan: WipePlan) -> None:
        async def probe() -> DataDisks | Unmet:
            waiting_for = "the disks to be empty"
            hint = "see `talosctl dmesg` and `talosctl get disks`"
            try:
                current = await self._read_disks()
            except TalosError as error:
                return Unmet(error.message, error.hint, waiting_for)
            for target in plan.targets:
                disks = target.candidates(current)
                if not disks:
                    return Unmet(f"the disk with {target.identity} is gone", hint, waiting_for, final_after=_LATE_DISK)
                if not target.is_wiped(current):
                    seen = f"Talos did not wipe it: {'; '.join(map(current.describe, disks))}"
                    timeout = 0.0 if all(map(current.is_probed, disks)) else _LATE_DISK
                    return Unmet(seen, hint, waiting_for, final_after=timeout)
            return current

        current = await poll_until(self._machine, probe, self._wait_options)
        for target in plan.targets:
            disks = target.candidates(current)
            if len(disks) == 1 and disks[0].device_name != target.device_name:
                moved = f"the wiped disk {target.device_name} ({target.identity}) is now {disks[0].device_name}"
                self._wait_options.report(progress.notice(self._machine, moved))

    async def _read_disks(self) -> DataDisks:
        return await DataDisks.read(await self._client_pool.client(self._machine))

    async def _annotate(self, annotations: dict[str, str | None]) -> str:
        """Change the Node's annotations. Return why that failed, or an empty string."""
        try:
            await self._outage.node.annotate(annotations, QUICK_PROBE)
        except (NotReady, KubernetesError, OperationError) as error:
            return f"its Node cannot be annotated ({error})"
        return ""

    def _warn(self, message: str) -> None:
        warn(self._wait_options.report, f"{label(self._machine)}: {message}")
