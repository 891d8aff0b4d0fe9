"""Convert Proxmox VE VMs in an OpenTofu state to stack file settings that adopt them."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from talos_stacks.cli.commands.import_.attributes import Attributes, first_block, instances_of, without_none
from talos_stacks.migration.shapes import Shape
from talos_stacks.migration.talos import Machine, VirtualMachine
from talos_stacks.migration.yaml_writer import Blank

KIND = "proxmox_virtual_environment_vm"
SHAPES: Shape = {
    KIND: {
        **{block: [{}] for block in ("cpu", "memory", "disk", "network_device")},
        "node_name": str,
        "hostpci": [{"mapping": str}],
        "ipv4_addresses": [[str]],
    }
}
_BIOS = "seabios"
"""The default firmware of a VM."""
_ENDPOINT = Blank("the URL of the API, such as https://pve.example.internal:8006", "https://fill-in:8006")


def virtual(machine: Machine, resources: Sequence[Attributes]) -> VirtualMachine | None:
    """Return the settings for the VM with a machine's name or address, or None if there is none."""
    vms = instances_of(KIND, resources)
    match = next((vm for vm in vms if vm.get("name") == machine.name or str(machine.address) in _addresses(vm)), None)
    if match is None:
        return None
    hosts = Counter(vm["node_name"] for vm in vms)
    cpu, memory, disk, nic = (first_block(match, block) for block in ("cpu", "memory", "disk", "network_device"))
    mappings = sorted({device["mapping"] for vm in vms for device in vm.get("hostpci") or () if device.get("mapping")})
    platform = {
        "kind": "proxmox",
        "endpoint": _ENDPOINT,
        "host": hosts.most_common(1)[0][0],
        "datastore": disk.get("datastore_id"),
        "bridge": nic.get("bridge"),
        "vlan": nic.get("vlan_id") or None,
        "pciMappings": mappings or None,
    }
    node = {
        "vmId": match["vm_id"],
        "host": match["node_name"] if match["node_name"] != platform["host"] else None,
        "adopt": True,
        "cores": cpu.get("cores"),
        "cpu": cpu.get("type"),
        "memory": memory.get("dedicated"),
        "diskSize": disk.get("size"),
        "bios": _BIOS if (match.get("bios") or _BIOS) == _BIOS else None,
        "tpm": True if match.get("tpm_state") else None,
        "pci": [_pci_device(device) for device in match.get("hostpci") or ()] or None,
    }
    return VirtualMachine(without_none(platform), without_none(node))


def _pci_device(block: Attributes) -> dict[str, Any]:
    return without_none({key: block.get(key) for key in ("mapping", "device", "pcie", "rombar", "xvga")})


def _addresses(vm: Attributes) -> list[str]:
    """Return the addresses that the guest agent reported."""
    return [address for interface in vm.get("ipv4_addresses") or () for address in interface]
