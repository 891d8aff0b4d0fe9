"""Compare each VM, as Proxmox VE has it, with what the update or a replacement makes of it."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from talos_stacks.clients.proxmox_vm import Drive, ObservedVm, drives_in
from talos_stacks.platforms.proxmox.vm_values import observed_machine, stored_machine
from talos_stacks.state import StateIndex
from talos_stacks.state.machine_changes import SYSTEM_DISK, Disk, MachineChange, ReportedVm
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings
from talos_stacks.topology.platforms.proxmox.settings import interface_of, key_of

from ..base import PlatformArgs
from .deployed import DeployedVm
from .identity import identity_problem
from .migrations import Migrations
from .observations import Observations
from .provider import settings_of, vm_of
from .shared_vms import SharedVms

_WITHOUT_KEY = {
    "audio": "audio device",
    "ivshmem": "shared memory device",
    "parallel": "parallel port",
    "rng": "random number generator",
    "serial": "serial port",
    "usb": "USB device",
    "vga": "display",
    "virtiofs": "shared folder",
    "watchdog": "watchdog",
}
"""The devices that the stack file cannot describe, by their key in a VM's configuration without its number."""
_ADD_AGAIN = "add it again in Proxmox VE afterward"
_PCI_HINT = "to keep it, create a resource mapping and name it in the node's `pci` (docs/how-to/gpu.md)"


def find_lost_devices(vm: ObservedVm, node: ProxmoxNode, settings: ProxmoxSettings) -> Iterator[str]:
    """Yield a line for each such device. The plan lists the disks that are deleted with the VM elsewhere."""
    config = vm.next_config
    for key in sorted(config):
        kind, value = key.rstrip("0123456789"), str(config[key])
        is_default = (key, value) == ("serial0", "socket") or (kind == "vga" and "std" in value)
        if kind in _WITHOUT_KEY and not is_default:
            yield f"{_WITHOUT_KEY[kind]} {key} ({value}); {_ADD_AGAIN}"
        elif kind == "hostpci" and _options(value).get("mapping") not in [device.mapping for device in node.pci]:
            yield f"PCI device {key} ({value}); {_PCI_HINT}"
        elif kind == "net" and not _is_declared(key, _options(value), node, settings):
            yield f"network device {key} ({value}); to keep it, describe it in the node's `networkDevices`"
        elif kind == "tpmstate" and not node.tpm:
            yield f"TPM {key}; to get a new one, set `tpm: true` on the node"
        elif key == "args":  # the value may have a password
            yield f"the QEMU arguments in args, and any device that they add; {_ADD_AGAIN}"
        elif _has_medium(value):
            yield f"CD-ROM {key} ({Drive.parse(value).volume}); {_ADD_AGAIN}"
    yield from _surviving_disks(vm.vm_id, config)


def _surviving_disks(vm_id: int, config: Mapping[str, Any]) -> Iterator[str]:
    for slot, drive in drives_in(config).items():
        if not drive.belongs_to(vm_id):
            yield f"disk {slot} ({drive.volume}); its data stays, and unless a CSI driver attaches it, {_ADD_AGAIN}"


def _options(value: str) -> dict[str, str]:
    return dict(option.partition("=")[::2] for option in value.split(","))


def _is_declared(key: str, options: Mapping[str, str], node: ProxmoxNode, settings: ProxmoxSettings) -> bool:
    """Return whether the new VM has a network device with this key on the same bridge and VLAN."""
    networks = {f"net{index}": network for index, network in enumerate(settings.networks_of(node))}
    if key not in networks:
        return False
    bridge, vlan = networks[key]
    return options.get("bridge") == bridge and options.get("tag") in (None, str(vlan))


def _has_medium(value: str) -> bool:
    """Return whether a value is a CD-ROM drive that is neither empty nor the cloud-init drive."""
    return _options(value).get("media") == "cdrom" and not re.match(r"none,|[^,]*cloudinit", value)


class VmComparison:
    """The old and the new values of the VMs of one update."""

    def __init__(
        self,
        args: PlatformArgs,
        vms: Mapping[str, DeployedVm],
        observations: Observations,
        migrations: Migrations,
        shared_vms: SharedVms,
    ) -> None:
        self._args, self._vms, self._observations = args, vms, observations
        self._migrations, self._shared_vms = migrations, shared_vms
        self._settings = settings_of(args.topology)
        self._nodes = {node.name: vm_of(node) for node in args.topology.nodes}
        failed = (name for name, vm in StateIndex(args.state).machines.items() if vm.creation_error)
        self._replaced = {*args.replaced, *failed}

    async def compare(self, name: str) -> MachineChange | None:
        """Return the change of a node's VM, or None if the update only imports it."""
        node, vm = self._nodes.get(name), self._vms.get(name)
        if vm is None:
            return None if node is None or node.adopt else MachineChange(new=self._declared(node, None))
        old = await self._existing(name, vm)
        if node is None:
            return MachineChange(old)
        if name in self._replaced:
            return MachineChange(old, self._declared(node, vm), is_replaced=True)
        # The state has only the first characters of a volume's name, and none for some imported disks.
        names = {disk.slot: disk.name for disk in self._declared_disks(node, old)}
        disks = [replace(disk, name=names.get(disk.slot, disk.name)) for disk in old.disks]
        old = replace(old, disks=disks, settings=_stored_settings(vm.outputs))
        return MachineChange(old, self._updated(node, vm, old))

    async def lost_devices(self, name: str) -> list[str]:
        """Return what a node's VM has and its replacement lacks, or nothing if the VM cannot be read."""
        observed = await self._observe(name, self._vms[name])
        if isinstance(observed, str):
            return []
        return list(find_lost_devices(observed, self._nodes[name], self._settings))

    async def _existing(self, name: str, vm: DeployedVm) -> ReportedVm:
        observed = await self._observe(name, vm)
        if isinstance(observed, str):
            return stored_machine(vm.outputs, observed)
        return observed_machine(observed, vm.outputs)

    async def _observe(self, name: str, vm: DeployedVm) -> ObservedVm | str:
        """Return a VM as Proxmox VE has it, or the reason why it cannot be read."""
        outage = self._args.outage
        host = outage.migrated.get(name, vm.host)
        if host in outage.offline:
            return f"its host {host} is offline"
        observation = await self._observations.first(vm.vm_id)
        if observation.error:
            return observation.error
        if not observation.has_token:
            return "the stack has no API token"
        if observation.is_missing:
            return "the token sees no guest with its ID"
        if observation.vm is None or identity_problem(name, vm, observation):
            return "another guest has its ID"
        return observation.vm

    def _declared(self, node: ProxmoxNode, vm: DeployedVm | None) -> ReportedVm:
        """Return a new VM."""
        vm_id = node.desired_vm_id(vm.vm_id if vm else None)
        disks = list(self._declared_disks(node, None))
        settings = {"pci": _describe_mappings(device.mapping for device in node.pci)} if node.pci else {}
        return ReportedVm(vm_id, self._settings.host_of(node), node.cores, node.memory, settings=settings, disks=disks)

    def _declared_disks(self, node: ProxmoxNode, old: ReportedVm | None) -> Iterator[Disk]:
        settings = self._settings
        # An imported VM may boot from any slot.
        slot = next((disk.slot for disk in old.disks if disk.name == SYSTEM_DISK), "scsi0") if old else "scsi0"
        yield Disk(SYSTEM_DISK, slot, node.disk_size, settings.datastore_of(node), settings.cache_of(node) or "")
        for name, disk in node.extra_disks.items():
            datastore, cache = settings.datastore_of(node, disk), settings.cache_of(node, disk) or ""
            yield Disk(str(key_of(name)[-1]), interface_of(disk), disk.size, datastore, cache)

    def _updated(self, node: ProxmoxNode, vm: DeployedVm, old: ReportedVm) -> ReportedVm:
        """Return a VM that stays."""
        stored = stored_machine(vm.outputs)
        migrates = node.name in self._migrations.planned or (node.hold and node.name in self._migrations.postponed)
        settings = {
            "cpu": self._settings.cpu_of(node),
            "networks": _describe_networks(self._settings.networks_of(node)),
            "pci": _describe_mappings(device.mapping for device in node.pci),
        }
        return replace(
            old,
            host=self._settings.host_of(node) if migrates else old.host,
            cores=_result(old.cores, stored.cores, node.cores),
            memory=_result(old.memory, stored.memory, node.memory),
            settings={key: settings[key] for key in old.settings},
            disks=[self._updated_disk(node.name, disk, old, stored) for disk in self._declared_disks(node, old)],
        )

    def _updated_disk(self, name: str, wanted: Disk, old: ReportedVm, stored: ReportedVm) -> Disk:
        shared = self._shared_vms.shared.get(name)
        existing = next((disk for disk in old.disks if disk.slot == wanted.slot), None)
        if existing is None:
            # It is new, unless it gets its unused disk back, or its owner has already attached that.
            attached = next((disk.volume for disk in old.other_disks if disk.slot == wanted.slot), "")
            return replace(wanted, volume=shared.restored.get(wanted.slot, attached) if shared else attached)
        grown = replace(existing, size=max(existing.size, wanted.size))
        if shared and wanted.slot not in shared.restarting:
            return grown
        known = existing if shared else next(disk for disk in stored.disks if disk.slot == wanted.slot)
        datastore = _result(existing.datastore, known.datastore, wanted.datastore)
        cache = _result(existing.cache, known.cache, wanted.cache) if wanted.cache else existing.cache
        # If only a tag records the disk of a VM that cannot be read, neither of its old values is known.
        return replace(grown, datastore=existing.datastore and datastore, cache=existing.cache and cache)


def _result[T](existing: T, stored: T, wanted: T) -> T:
    """Return a value after the update. The provider sends only what differs from the state, so any drift stays."""
    return existing if wanted == stored else wanted


def _stored_settings(outputs: Mapping[str, Any]) -> dict[str, str]:
    """Return the further values that the state knows."""
    networks = [device for device in outputs.get("networkDevices") or () if device]
    mappings = [device.get("mapping") for device in outputs.get("hostpcis") or () if device]
    settings = {
        "cpu": (outputs.get("cpu") or {}).get("type"),
        "networks": _describe_networks((device.get("bridge"), device.get("vlanId")) for device in networks),
        "pci": all(mappings) and _describe_mappings(mappings),  # An update leaves a raw PCI address alone.
    }
    return {key: value for key, value in settings.items() if value}


def _describe_networks(networks: Iterable[tuple[str, float | None]]) -> str:
    return ", ".join(f"{bridge} with VLAN {vlan:.0f}" if vlan else bridge for bridge, vlan in networks)


def _describe_mappings(mappings: Iterable[str]) -> str:
    return ", ".join(sorted(mappings)) or "none"
