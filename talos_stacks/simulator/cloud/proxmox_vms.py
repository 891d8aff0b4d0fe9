"""The requests below ``/nodes/HOST/qemu/ID`` and ``/nodes/HOST/tasks``, the HA manager, and migration conditions."""

from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import partial
from http import HTTPStatus
from itertools import count
from typing import Any

from talos_stacks.simulator.cloud import proxmox_config
from talos_stacks.simulator.cloud.proxmox_config import Parameters, Work
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import power, site, store, vm_migration, vm_update
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError, missing_permission
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.store import State

_LONG_TASK = 0
"""The process ID of a task in the state file. Other tasks have ended by the time that their request is answered."""


def replication_jobs(state: State) -> list[dict[str, Any]]:
    """Return a job for each host in a VM's ``replication``."""
    jobs = []
    for number, vm in state["vms"].items():
        jobs += [{"guest": int(number), "target": host} for host in vm.get("replication", ())]
    return jobs


def permissions(path: str) -> dict[str, dict[str, int]]:
    """Return which of the privileges for a migration, a deletion and tags the token has."""
    names = ("Sys.Audit", "Sys.Console", "Sys.Modify", "VM.Allocate", "VM.Audit", "VM.Migrate", "VM.PowerMgmt")
    return {path: {name: 1 for name in names if not site.lacks_privilege(name)}}


class Vms:
    """Reads and changes VMs. Without ``machines``, no guest shuts its VM down. Methods raise ApiError."""

    def __init__(self, store: Store, machines: SimulatorClient | None) -> None:
        self._store, self._machines = store, machines
        self._exit_statuses: dict[str, str] = {}
        self._process_ids = count(_LONG_TASK + 1)

    async def answer(self, host: str, number: str, route: str, parameters: Parameters) -> object:
        """Return the data for a route such as ``GET config``."""
        vm = self._store.read()["vms"].get(number, {})
        vm_update.check_host(number, vm.get("node"), host)
        if not route.startswith("GET "):
            return await self._change(number, partial(self._start_task, number, route, parameters))
        if route == "GET config":
            return proxmox_config.current(vm) if parameters.get("current") == "1" else proxmox_config.merged(vm)
        if route == "GET pending":
            return proxmox_config.entries(vm)
        runs = await self._is_running(vm)
        if route == "GET snapshot":
            return proxmox_config.snapshots(vm, is_running=runs)
        if route == "GET migrate":
            if site.lacks_privilege("VM.Migrate"):
                raise missing_permission(f"/vms/{number}, VM.Migrate")
            store.check_unlocked(vm)
            return _preconditions(vm, parameters["target"], running=runs)
        if route == "GET status/current":
            # HA acts only after this answer, so a client that does not wait for it always sees the old state.
            await self.run_ha(number)
            return _status(vm, runs=runs)
        raise _not_simulated(route)

    async def run_ha(self, number: str) -> None:
        """Let HA start or stop a VM, if it has to."""
        state = self._store.read()
        vm = state["vms"].get(number, {})
        if not power.is_ha_managed(vm) or not power.is_online(state, vm["node"]):
            return
        if power.is_ha_due(vm, is_running=await self._is_running(vm)):
            await self._change(number, partial(power.run_ha, number=number))

    def active_tasks(self, host: str, parameters: Parameters) -> list[dict[str, Any]]:
        """Return the running tasks of a host, or of one VM there."""
        found = []
        for number, vm in self._store.read()["vms"].items():
            if vm["node"] == host and parameters.get("vmid", number) == number:
                for kind in store.running(vm):
                    upid = _upid(host, _LONG_TASK, kind, number)
                    found.append({"upid": upid, "node": host, "type": kind, "id": number, "status": "RUNNING"})
                    self._count_poll(number, kind)
        return found

    def task_status(self, upid: str) -> dict[str, Any]:
        _, host, process_id, _, _, kind, number, *_ = upid.split(":")
        task = {"upid": upid, "node": host, "type": kind, "id": number}
        if upid in self._exit_statuses:
            return {**task, "status": "stopped", "exitstatus": self._exit_statuses[upid]}
        if int(process_id, 16) != _LONG_TASK:
            raise ApiError("no such task")
        vm = self._store.read()["vms"].get(number, {})
        if kind in store.running(vm):
            self._count_poll(number, kind)
            return {**task, "status": "running"}
        return {**task, "status": "stopped", "exitstatus": "OK" if kind == "qmigrate" else vm.get("exitStatus", "OK")}

    def _count_poll(self, number: str, kind: str) -> None:
        if "polls" in store.running(self._store.read()["vms"][number]).get(kind, {}):
            with self._store.transaction() as state:
                if task := store.running(state["vms"][number]).get(kind):
                    task["polls"] -= 1

    def _start_task(self, number: str, route: str, parameters: Parameters, state: State) -> str | None:
        vm = state["vms"][number]
        kind, work = _prepare(state, number, route, parameters)
        if route == "PUT config":
            work()
            return None
        was_busy, status = "task" in vm, "OK"
        try:
            work()
        except ApiError as error:
            status = error.reason
        except ProviderError as error:
            status = str(error)
        if "task" in vm and not was_busy:
            return _upid(vm["node"], _LONG_TASK, kind, number)
        upid = _upid(vm["node"], next(self._process_ids), kind, number)
        self._exit_statuses[upid] = status
        return upid

    async def _change[T](self, number: str, change: Callable[[State], T]) -> T:
        """Change a VM in the state file, and then give its machine the new disks and power state."""
        was_running = await self._is_running(self._store.read()["vms"][number])
        with self._store.transaction() as state:
            vm = state["vms"][number]
            disks = deepcopy(vm["has"]["disks"])
            marked_running, vm["running"] = vm["running"], was_running
            result = change(state)
            runs = vm["running"]
            if runs == was_running:
                # ``running`` stays set after a guest's power-off, because `lab power` may switch the machine on again.
                vm["running"] = marked_running
        if self._machines and vm["machine"]:
            if vm["has"]["disks"] and vm["has"]["disks"] != disks:
                described = power.describe_disks(vm["has"]["disks"], vm["has"]["scsiHardware"])
                await self._machines.set_disks(vm["uuid"], described)
            if runs != was_running:
                await self._machines.power(vm["uuid"], "on" if runs else "off")
        return result

    async def _is_running(self, vm: Mapping[str, Any]) -> bool:
        return await power.is_running(vm, self._machines) if self._machines else bool(vm["running"])


def _prepare(state: State, number: str, route: str, parameters: Parameters) -> tuple[str, Work]:
    """Return the type and the work of a request's task. Raises ApiError for a request that is rejected at once."""
    vm = state["vms"][number]
    if route in ("POST config", "PUT config"):
        return "qmconfig", proxmox_config.configure(state, vm, parameters)
    if route == "POST move_disk":
        return "qmmove", proxmox_config.move(vm, parameters)
    if route == "PUT resize":
        return "resize", proxmox_config.resize(vm, parameters)
    if route == "POST status/start":
        if not power.has_quorum(state):
            raise ApiError("cluster not ready - no quorum?")
        if power.is_ha_managed(vm):
            return "hastart", partial(power.request_ha_start, vm)
        return "qmstart", partial(_start, state, number)
    if route in ("POST status/stop", "POST status/shutdown") and power.is_ha_managed(vm):
        return "hastop", partial(power.request_ha_stop, vm)
    if route == "POST status/stop":
        return "qmstop", partial(power.stop, vm)
    if route == "POST status/shutdown":
        return "qmshutdown", partial(power.stop, vm, is_forced=parameters.get("forceStop") == "1")
    raise _not_simulated(route)


def _start(state: State, number: str) -> None:
    if state["vms"][number]["running"]:
        raise ApiError(f"VM {number} already running")
    power.start(state, number)


def _status(vm: Mapping[str, Any], *, runs: bool) -> dict[str, Any]:
    status = {"name": vm["name"], "status": "running" if runs else "stopped", "ha": {"managed": 0}}
    if power.is_ha_managed(vm):
        status["ha"] = {"managed": 1, "state": power.reported_ha_state(vm, is_running=runs)}
    if vm.get("lock"):
        status["lock"] = vm["lock"]
    return status


def _upid(host: str, process_id: int, kind: str, number: str) -> str:
    return f"UPID:{host}:{process_id:08X}:00000000:00000000:{kind}:{number}:lab@pve!lab:"


def _not_simulated(route: str) -> ApiError:
    return ApiError(f"{route} is not simulated", HTTPStatus.NOT_IMPLEMENTED)


def _preconditions(vm: Mapping[str, Any], target: str, *, running: bool) -> dict[str, Any]:
    """Return what ``migrate_vm_precondition`` in PVE/API2/Qemu.pm reports, for one target."""
    snapshots = {"referenced_in_snapshot": dict.fromkeys(vm.get("snapshots", ()), 1)}
    unused = {volume for drive, volume in vm_migration.volumes(vm).items() if drive.startswith("unused")}
    disks = []
    for volume in vm_migration.local_volumes(vm):
        disk: dict[str, Any] = {
            "volid": volume,
            "cdrom": int(volume.endswith("-cloudinit")),
            "is_attached": int(volume not in unused),
            "is_unused": int(volume in unused),
            "replicate": int(vm_migration.may_replicate(vm, volume)),
        }
        disks.append(disk | snapshots if vm_migration.is_in_snapshots(vm, volume) else disk)
    for iso, is_attached in vm_migration.local_isos(vm).items():
        disk = {"volid": iso, "cdrom": 1, "is_attached": int(is_attached), "is_unused": 0, "replicate": 1}
        disks.append(disk | snapshots if iso in vm.get("snapshotIsos", ()) and vm.get("snapshots") else disk)
    devices = get(vm["has"], "hostpcis", default=[])
    mapped = {device["device"]: {"name": device["mapping"]} for device in devices if device.get("mapping")}
    missing = vm_migration.missing_mappings(vm, target)
    return {
        "running": int(running),
        "local_disks": disks,
        "local_resources": [device["device"] for device in devices if running or device["device"] not in mapped],
        "mapped-resource-info": mapped,
        "not_allowed_nodes": {target: {"unavailable-resources": missing} if missing else {}},
    }
