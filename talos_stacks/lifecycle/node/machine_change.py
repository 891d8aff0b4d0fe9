"""Prepare a node for a change that powers its machine off, and make its volumes fill their larger disks."""

import contextlib
from collections.abc import Collection, Mapping
from functools import partial

from talos_stacks.clients.talos import Client, Credentials, NotReady, TalosError, hardware
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.polling import (
    FAST_BACKOFF,
    QUICK_PROBE,
    Report,
    WaitOptions,
    label,
    not_ready,
    poll_until,
    warn,
)
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.inspection.disks import VolumeRoom, find_room
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, is_api_down, operation_context
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.reboot import PowerProbe
from talos_stacks.lifecycle.node.spec import Outage, PriorState
from talos_stacks.machineconfig.disk_settings import volume_settings
from talos_stacks.machinery import parse_configuration
from talos_stacks.state.report import ProgramReport, send


async def prepare_power_off(
    task: Outage,
    credentials: Credentials,
    report: Report,
    *,
    shut_down: bool,
    is_running: PowerProbe | None = None,
    holds_quorum_lock: bool = False,
) -> PriorState:
    """Drain the node, and return its state before. With ``shut_down``, also shut its machine down.

    A shutdown needs ``is_running``, because only the platform can confirm it.
    Raises NotReady, TalosError, KubernetesError, DrainError and OperationError.
    """
    name = label(task.machine)
    failures = await not_ready([(task.machine, [API_RESPONDS])], credentials, wait_options=QUICK_PROBE)
    responds = not failures
    for error in failures.values():
        if error.is_endpoint_failure and not (is_running and await is_running() is False):
            raise error
    wait_options = WaitOptions(timeout=task.timeout, backoff=FAST_BACKOFF, report=report)
    async with wait_options.client_pool(credentials) as client_pool:
        outage = NodeOutage(task, client_pool, wait_options, holds_quorum_lock=holds_quorum_lock)
        if not responds and await _is_down(task, is_running, client_pool, wait_options):
            send(ProgramReport(deviating=[task.machine.name]))
            warn(report, f"{name}: does not respond, so its machine is changed without a drain")
            return PriorState()
        report(f"{name}: its machine is powered off for this change; draining it first")
        disruption = Disruption.SHUTDOWN if shut_down and responds and is_running else Disruption.POWER_CUT

        async def stop() -> None:
            if is_running and disruption is Disruption.SHUTDOWN:
                await outage.calls.shut_down(is_running)

        await outage.take_down(disruption, stop)
    return outage.prior


async def _is_down(
    task: Outage, is_running: PowerProbe | None, client_pool: ClientPool, wait_options: WaitOptions
) -> bool:
    """Return whether a machine without a Talos API runs no pods either. Raises NotReady and KubernetesError.

    A Node stays ready for a while after its machine has stopped, for example in an update that was interrupted. Only
    the change of a control plane can be what repairs Kubernetes, so only that goes ahead while Kubernetes is down.
    """
    if is_running and await is_running() is False:
        return True
    if task.is_control_plane and await is_api_down(client_pool, task.control_planes, wait_options):
        return True
    node = MachineNode(task, client_pool, wait_options)
    registered = await node.read()
    if registered is None or not registered.ready:
        return True
    return CORDON in registered.annotations and not await node.has_workload_pods()


_RESIZE_SECONDS = 30.0
"""How long a machine may take to see that its platform has resized a disk."""
_RESIZE_HINT = "stop and start the machine on its platform, and run `talos-stacks up` again"
_WAITING_FOR = "its volumes to grow"


class VolumeGrowth:
    """The growth of one node's volumes. Methods raise OperationError."""

    def __init__(self, task: Outage, disk_sizes: Mapping[str, int], credentials: Credentials, report: Report) -> None:
        """``disk_sizes`` has the size in bytes of the disk of each volume, by volume ID.

        A volume with 0 may be on any disk. An ID that the config lacks stands for a disk without a volume of its name.
        """
        self._task = task
        self._disk_sizes = disk_sizes
        self._report = report
        self._context = partial(operation_context, task.timeout, credentials, report)

    async def needs_reboot(self) -> bool:
        """Return whether a volume can grow, or the node does not show a larger disk yet."""
        async with self._context() as (client_pool, wait_options):
            with contextlib.suppress(NotReady):
                rooms = await self._wait(client_pool, wait_options, until_grown=False)
                return any(room.can_grow for room in rooms.values())
        return True

    async def reboot(self) -> PriorState:
        """Drain and reboot the node, and return its state before."""
        async with self._context() as context:
            outage = NodeOutage(self._task, *context)
            boot = await outage.calls.current_boot()
            self._report(progress.activity(self._task.machine, "reboots, because Talos grows a volume only at boot"))
            return await outage.reboot(boot)

    async def verify(self) -> None:
        """Wait until the node shows the larger disks, and no volume can grow any further."""
        async with self._context() as (client_pool, wait_options):
            rooms = await self._wait(client_pool, wait_options, until_grown=True)
        for name, room in rooms.items():
            sizes = f"{room.size / 2**30:.0f} GiB of its disk's {room.disk_size / 2**30:.0f} GiB"
            self._report(progress.activity(self._task.machine, f"volume {name} has {sizes}"))

    async def _wait(
        self, client_pool: ClientPool, wait_options: WaitOptions, *, until_grown: bool
    ) -> dict[str, VolumeRoom]:
        async def probe() -> dict[str, VolumeRoom] | Unmet:
            try:
                rooms = await self._read(client_pool)
            except TalosError as error:
                return Unmet(error.message, error.hint, _WAITING_FOR)
            if isinstance(rooms, Unmet):
                return rooms
            for name, room in rooms.items():
                if room.disk_size < self._disk_sizes[name]:
                    seen = f"the disk of volume {name} still has {room.disk_size / 2**30:.0f} GiB"
                    return Unmet(seen, _RESIZE_HINT, _WAITING_FOR, final_after=_RESIZE_SECONDS)
                if until_grown and room.can_grow:
                    hint = (
                        f"see `talosctl -n {self._task.machine.address} logs controller-runtime`; Talos tries again at"
                        f" boot, so run `talos-stacks reboot {self._task.machine.name}`"
                    )
                    return Unmet(f"volume {name} {room}", hint, _WAITING_FOR, final_after=_RESIZE_SECONDS)
            return rooms

        return await poll_until(self._task.machine, probe, wait_options)

    async def _read(self, client_pool: ClientPool) -> dict[str, VolumeRoom] | Unmet:
        """A volume that has failed, or that the config no longer has, is left to the effect gate."""
        client = await client_pool.client(self._task.machine)
        config = parse_configuration(await client.machine_configuration(), lenient=True)
        statuses = await hardware.read_volumes(client)
        contents = await hardware.read_discovered(client)
        volumes = {volume.id: volume for volume in volume_settings(config)}
        if unnamed := [size for name, size in self._disk_sizes.items() if name not in volumes]:
            located = [name for name in statuses if name == "STATE" or self._disk_sizes.get(name)]
            if size := await _missing_size(client, unnamed, {statuses[name].parent_location for name in located}):
                seen = f"no data disk has grown to {size / 2**30:.0f} GiB"
                return Unmet(seen, _RESIZE_HINT, _WAITING_FOR, final_after=_RESIZE_SECONDS)
        rooms = {}
        for volume in volumes.values():
            if volume.id not in self._disk_sizes:
                continue
            status = statuses.get(volume.id)
            if status is None or status.phase not in (status.READY, status.FAILED):
                return Unmet(f"volume {volume.id} is not ready", "see `talos-stacks status`", _WAITING_FOR)
            if room := find_room(volume, status, contents):
                rooms[volume.id] = room
        return rooms


async def _missing_size(client: Client, sizes: Collection[int], taken: Collection[str]) -> int:
    """Return the largest of the sizes that is left without a disk, or 0. The paths in ``taken`` do not count."""
    disks = [disk for disk in await hardware.read_disks(client) if disk.dev_path not in taken]
    for rank, size in enumerate(sorted(sizes, reverse=True)):
        if sum(disk.size >= size for disk in disks) <= rank:
            return size
    return 0
