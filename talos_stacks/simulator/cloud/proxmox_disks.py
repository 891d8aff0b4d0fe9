"""The requests that change a VM's configuration or one of its disks. The rules are those of PVE/API2/Qemu.pm.

Each function raises ApiError for what Proxmox VE rejects at once, and returns the work of the task.
"""

import re
from collections.abc import Callable, Mapping
from functools import partial
from http import HTTPStatus

from talos_stacks.simulator.cloud import proxmox_config
from talos_stacks.simulator.fake_providers.proxmoxve import tags, tasks, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.errors import ApiError
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import INTERFACE, PATH, Entry
from talos_stacks.simulator.fake_providers.store import State

Work = Callable[[], None]
Parameters = Mapping[str, str]

_OTHER_PARAMETERS = frozenset({"delete", "description", "digest", "name", "onboot", "revert", "tags"})
_GIB_PER_UNIT = {"G": 1, "T": 1024}


def configure(state: State, vm: Entry, parameters: Parameters) -> Work:
    """Handle ``POST`` or ``PUT …/config``."""
    _check_unchanged(vm, parameters)
    for key, value in parameters.items():
        if INTERFACE.fullmatch(key):
            volumes.check_datastore(vm["node"], value.partition(":")[0])
        elif key not in _OTHER_PARAMETERS:
            raise ApiError(f"the option {key} is not simulated", HTTPStatus.NOT_IMPLEMENTED)
    return partial(_write, state, vm, parameters)


def move(vm: Entry, parameters: Parameters) -> Work:
    """Handle ``POST …/move_disk``. ``nextMove`` in the VM's entry gives the task ``ends``, ``polls`` or ``error``."""
    interface, datastore, deletes = parameters["disk"], parameters["storage"], parameters.get("delete") == "1"
    _check_unchanged(vm, parameters)
    volumes.check_move(vm, interface, datastore, deletes_source=deletes)

    def work() -> None:
        tasks.check_idle(vm)
        volumes.check_exists(vm, volumes.attached(vm)[interface])
        course = vm.pop("nextMove", {})
        if "ends" in course or "polls" in course:
            vm["task"] = {"type": "qmmove", "disk": interface, "storage": datastore, "delete": deletes, **course}
        elif "error" in course:
            raise ApiError(course["error"])
        else:
            volumes.move(vm, interface, datastore, deletes_source=deletes)

    return work


def resize(vm: Entry, parameters: Parameters) -> Work:
    """Handle ``PUT …/resize``, whose task makes all checks."""

    def work() -> None:
        tasks.check_idle(vm)
        _check_unchanged(vm, parameters)
        disk = volumes.attached(vm).get(parameters["disk"])
        if disk is None:
            raise ApiError(f"disk '{parameters['disk']}' does not exist")
        volumes.check_exists(vm, disk)
        size = _gib(parameters["size"])
        if size < disk["size"]:
            raise ApiError("shrinking disks is not supported")
        disk["size"] = size

    return work


def _check_unchanged(vm: Entry, parameters: Parameters) -> None:
    if "digest" in parameters and parameters["digest"] != proxmox_config.digest(vm):
        raise ApiError("checksum mismatch (file change by other user?)")
    tasks.check_unlocked(vm)


def _write(state: State, vm: Entry, parameters: Parameters) -> None:
    tasks.check_idle(vm)
    if "tags" in parameters:
        new = sorted(set(_split(parameters["tags"])))
        tags.check(state, vm["has"].get("tags") or (), new)
        vm["has"]["tags"] = new
    for key in _split(parameters.get("revert", "")):
        vm.get("pending", {}).pop(key, None)
    for key in _split(parameters.get("delete", "")):
        if not INTERFACE.fullmatch(key):
            raise ApiError(f"deleting {key} is not simulated", HTTPStatus.NOT_IMPLEMENTED)
        volumes.detach(vm, key)
    for key, value in parameters.items():
        if INTERFACE.fullmatch(key):
            volumes.configure(vm, _disk(vm, key, value), is_running=vm["running"])
    vm["has"] |= {key: parameters[key] for key in ("name", "description") if key in parameters}
    vm["name"] = parameters.get("name", vm["name"])
    if "onboot" in parameters:
        vm["has"]["onBoot"] = parameters["onboot"] == "1"
    if not vm["running"]:
        volumes.apply_pending(vm)


def _disk(vm: Entry, interface: str, text: str) -> volumes.Disk:
    """Allocate a volume such as ``local-lvm:32``. An existing one keeps its size, whatever the entry says."""
    disk = proxmox_config.parse_disk(interface, text)
    if disk[PATH].isdigit():
        return {**disk, "size": int(disk[PATH]), PATH: volumes.allocate(vm, disk["datastoreId"])}
    for existing in (*vm["has"]["disks"], *volumes.unused(vm).values()):
        if volumes.volume_id(existing) == volumes.volume_id(disk):
            volumes.check_exists(vm, existing)
            return {**disk, "size": existing["size"]}
    raise ApiError(f"volume '{volumes.volume_id(disk)}' does not exist")


def _gib(size: str) -> int:
    return int(size[:-1]) * _GIB_PER_UNIT[size[-1]]


def _split(text: str) -> list[str]:
    return re.findall(r"[^,;\s]+", text)
