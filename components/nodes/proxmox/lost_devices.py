"""Name the devices and disks of a VM that its replacement does not get, because the stack file lacks them."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.proxmox_vm import Drive, ObservedVm, drives_in
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings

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
_PCI_HINT = "to keep it, create a resource mapping and name it in the node's `pci` (docs/reference/proxmox.md)"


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
