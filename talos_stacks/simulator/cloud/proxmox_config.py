"""Convert between a VM in the state file and its configuration as the Proxmox VE API shows it."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import vm_migration, vm_state, volumes
from talos_stacks.simulator.fake_providers.resource import get

_TEXT_OPTIONS = ("aio", "cache", "discard", "serial", "wwn")
_FLAGS = ("backup", "iothread", "replicate", "ssd")
_GIB_PER_TIB = 1024


def current(vm: Mapping[str, Any]) -> dict[str, Any]:
    """Return the configuration that is in effect."""
    return {**_options(vm), "digest": digest(vm)}


def merged(vm: Mapping[str, Any]) -> dict[str, Any]:
    """Return the configuration with the pending values in place of the current ones."""
    return {**current(vm), **_pending(vm)}


def entries(vm: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the answer to ``GET …/pending``."""
    found = {key: {"key": key, "value": value} for key, value in current(vm).items()}
    for key, value in _pending(vm).items():
        found.setdefault(key, {"key": key})["pending"] = value
    return list(found.values())


def digest(vm: Mapping[str, Any]) -> str:
    """Return the checksum of the configuration file, which also holds the pending values."""
    text = json.dumps([_options(vm), _pending(vm)], sort_keys=True)
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def snapshots(vm: Mapping[str, Any], *, is_running: bool) -> list[dict[str, Any]]:
    """Return the answer to ``GET …/snapshot``. Each snapshot is the parent of the next."""
    found: list[dict[str, Any]] = []
    for name in (*vm.get("snapshots", ()), "current"):
        found.append({"name": name, **({"parent": found[-1]["name"]} if found else {})})
    found[-1] |= {"description": "You are here!", "digest": digest(vm), "running": int(is_running)}
    return found


def describe_disk(disk: Mapping[str, Any]) -> str:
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
        config[disk["interface"]] = describe_disk(disk)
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
