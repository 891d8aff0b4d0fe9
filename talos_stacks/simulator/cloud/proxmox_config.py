"""A VM's configuration in the Proxmox VE API: how it is shown, and the requests that change it or one of its disks.

Each function raises ApiError for what Proxmox VE rejects at once, and returns the work of the task.
"""

import hashlib
import json
import re
from collections.abc import Callable, Mapping
from functools import partial
from http import HTTPStatus
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import session, store, vm_migration, vm_state, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import INTERFACE, PATH, Entry
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.store import State

_TEXT_OPTIONS = ("aio", "cache", "discard", "serial", "wwn")
_FLAGS = ("backup", "iothread", "replicate", "ssd")
_GIB_PER_TIB = 1024

Work = Callable[[], None]
Parameters = Mapping[str, str]

_OTHER_PARAMETERS = frozenset({"delete", "description", "digest", "name", "onboot", "revert", "tags"})
_GIB_PER_UNIT = {"G": 1, "T": 1024}


def current(vm: Mapping[str, Any]) -> dict[str, Any]:
    """Return the configuration that is in effect."""
    return {**_options(vm), "digest": _digest(vm)}


def merged(vm: Mapping[str, Any]) -> dict[str, Any]:
    return {**current(vm), **_pending(vm)}


def entries(vm: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the answer to ``GET …/pending``."""
    found = {key: {"key": key, "value": value} for key, value in current(vm).items()}
    for key, value in _pending(vm).items():
        found.setdefault(key, {"key": key})["pending"] = value
    return list(found.values())


def _digest(vm: Mapping[str, Any]) -> str:
    """Return the checksum of the configuration file, which also holds the pending values."""
    text = json.dumps([_options(vm), _pending(vm)], sort_keys=True)
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def snapshots(vm: Mapping[str, Any], *, is_running: bool) -> list[dict[str, Any]]:
    """Return the answer to ``GET …/snapshot``. Each snapshot is the parent of the next."""
    found: list[dict[str, Any]] = []
    for name in (*vm.get("snapshots", ()), "current"):
        found.append({"name": name, **({"parent": found[-1]["name"]} if found else {})})
    found[-1] |= {"description": "You are here!", "digest": _digest(vm), "running": int(is_running)}
    return found


def _describe_disk(disk: Mapping[str, Any]) -> str:
    """Return a disk's entry. Its options are sorted by name."""
    options = {name: disk[name] for name in _TEXT_OPTIONS if disk.get(name)}
    options |= {name: int(disk[name]) for name in _FLAGS if disk.get(name) is not None}
    if size := disk.get("size"):
        options["size"] = f"{size}G" if size % _GIB_PER_TIB else f"{size // _GIB_PER_TIB}T"
    return ",".join([volumes.volume_id(disk), *(f"{name}={options[name]}" for name in sorted(options))])


def parse_disk(interface: str, text: str) -> volumes.Disk:
    """Return the disk that an entry describes, without its size."""
    volume, *settings = text.split(",")
    options = dict(setting.split("=", 1) for setting in settings)
    datastore, _, name = volume.rpartition(":")
    disk: volumes.Disk = {"interface": interface, "datastoreId": datastore, volumes.PATH: name}
    disk |= {option: options[option] for option in _TEXT_OPTIONS if option in options}
    return disk | {flag: options[flag] == "1" for flag in _FLAGS if flag in options}


def _pending(vm: Mapping[str, Any]) -> dict[str, Any]:
    if not vm.get("pending"):
        return {}
    before, after = _options(vm), _options({**vm, "has": volumes.with_pending(vm)})
    return {key: value for key, value in after.items() if before.get(key) != value and not key.startswith("unused")}


def _options(vm: Mapping[str, Any]) -> dict[str, Any]:
    has = vm["has"]
    config: dict[str, Any] = {
        **vm_migration.volumes(vm),
        "name": vm["name"],
        "onboot": int(bool(has.get("onBoot"))),
        "protection": int(bool(has.get("protection"))),
        "cpu": get(has, "cpu", "type", default="kvm64"),
        "cores": get(has, "cpu", "cores", default=1),
        "sockets": get(has, "cpu", "sockets", default=1),
        "memory": str(get(has, "memory", "dedicated", default=512)),
        "smbios1": vm_state.smbios_option(vm),
    }
    for number, device in enumerate(has.get("networkDevices") or ()):
        config[f"net{number}"] = f"virtio={device.get('macAddress')},bridge={device.get('bridge')}"
    for number, device in enumerate(has.get("serialDevices") or ()):
        config[f"serial{number}"] = device["device"]
    if drive := has.get("initialization"):
        config[drive.get("interface", "ide2")] += ",media=cdrom"
    for disk in has["disks"]:
        config[disk["interface"]] = _describe_disk(disk)
    for device in has.get("hostpcis") or ():
        config[device["device"]] = device.get("id") or f"mapping={device.get('mapping')}"
    if tpm := has.get("tpmState"):
        config["tpmstate0"] += f",size=4M,version={tpm['version']}"
    if cdrom := has.get("cdrom"):
        config[cdrom["interface"]] = f"{cdrom.get('fileId') or 'cdrom'},media=cdrom"
    optional = {
        "description": has.get("description"),
        "lock": vm.get("lock"),
        "parent": vm["snapshots"][-1] if vm.get("snapshots") else None,
        "scsihw": has.get("scsiHardware"),
        "tags": ";".join(has.get("tags") or ()),
    }
    return config | {key: value for key, value in optional.items() if value}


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
        store.check_idle(vm)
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
        store.check_idle(vm)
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
    if "digest" in parameters and parameters["digest"] != _digest(vm):
        raise ApiError("checksum mismatch (file change by other user?)")
    store.check_unlocked(vm)


def _write(state: State, vm: Entry, parameters: Parameters) -> None:
    store.check_idle(vm)
    if "tags" in parameters:
        new = sorted(set(_split(parameters["tags"])))
        session.check_tags(state, vm["has"].get("tags") or (), new)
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
    disk = parse_disk(interface, text)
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
