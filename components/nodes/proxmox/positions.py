"""Keep each disk and MAC address with its device when the VM's devices change.

The provider's ``disks`` and ``networkDevices`` are lists, and it keeps computed values by position. A new disk at the
position of an existing one would be that disk's volume, attached a second time and resized.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology import ProxmoxNode, Topology
from talos_stacks.topology.platforms.proxmox.settings import interface_of, key_of, serial_of

from .deployed import DeployedVm, deployed_vms
from .provider import vm_of


def volume_order(node: ProxmoxNode, deployed: DeployedVm | None) -> list[str]:
    """Return the volume names in the order of the state. New volumes follow by slot."""
    names = {interface_of(disk): name for name, disk in sorted(node.extra_disks.items(), key=lambda item: item[1].slot)}
    interfaces = [disk.get("interface") for disk in _data_disks(deployed)]
    kept = [names[interface] for interface in interfaces if interface in names]
    return [*kept, *(name for name in names.values() if name not in kept)]


def check_changes(topology: Topology, state: Sequence[Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield an error for each change that would give a device the data or the MAC address of another one."""
    vms = deployed_vms(state)
    for node in map(vm_of, topology.nodes):
        if (deployed := vms.get(node.name)) and not deployed.is_replaced_by(node):
            yield from _check_volumes(node, deployed, topology.place_of(node))
            yield from _check_macs(node, deployed, topology.place_of(node))


def _data_disks(deployed: DeployedVm | None) -> list[Mapping[str, Any]]:
    return deployed.devices("disks")[1:] if deployed else []


def _check_volumes(node: ProxmoxNode, deployed: DeployedVm, location: Path) -> Iterator[Finding]:
    disks = _data_disks(deployed)
    serials = {disk["interface"]: disk.get("serial") for disk in disks if disk.get("interface")}
    interfaces = {serial: interface for interface, serial in serials.items()}
    wanted = {interface_of(volume) for volume in node.extra_disks.values()}
    removed = ", ".join(serial or interface for interface, serial in serials.items() if interface not in wanted)
    for position, name in enumerate(volume_order(node, deployed)):
        volume, serial, path = node.extra_disks[name], serial_of(name), (*location, *key_of(name))
        interface = interface_of(volume)
        if interfaces.get(serial, interface) != interface:
            slot = interfaces[serial].removeprefix("scsi")
            message = f"is not the slot of this volume on {node.name}, and a disk cannot move with its data"
            yield Finding.at((*path, "slot"), volume.slot, message, f"set it back to {slot}")
        elif (owner := serials.get(interface)) and owner != serial:
            message = f"is the slot of the volume {owner} on {node.name}, so {name} would get that disk and its data"
            hint = f"restore the name {owner}; for an empty disk, remove {owner} in one update and add {name} later"
            yield Finding.at((*path, "slot"), volume.slot, message, hint)
        elif interface not in serials and position < len(disks):
            message = f"cannot be added to {node.name} while removing {removed}: it would get an existing disk"
            yield Finding.at(path, NOTHING, message, "add and remove volumes in separate updates")


def _check_macs(node: ProxmoxNode, deployed: DeployedVm, location: Path) -> Iterator[Finding]:
    paths: list[Path] = [(), *(("networkDevices", index) for index in range(len(node.network_devices)))]
    macs = [node.mac, *(device.mac for device in node.network_devices)]
    devices = zip(node.interfaces, macs, deployed.devices("networkDevices"), strict=False)
    kept = {str(device.get("macAddress")).upper(): interface for interface, mac, device in devices if not mac}
    for path, mac in zip(paths, macs, strict=True):
        if mac and (interface := kept.get(mac.upper())):
            message = f"is the MAC address that {interface} of {node.name} keeps, so two devices would have it"
            hint = f"add new devices at the end of the list, or give {interface} its own mac"
            yield Finding.at((*location, *path, "mac"), mac, message, hint)
