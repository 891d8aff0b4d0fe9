"""Virtual machines of Proxmox VE in a state of OpenTofu, as the stack that adopts them has them."""

from collections import Counter
from collections.abc import Sequence
from ipaddress import ip_address
from typing import Any

from talos_stacks.cli.import_.attributes import Attributes, each_of, first, said
from talos_stacks.migration.talos import Machine, Virtual
from talos_stacks.migration.yaml_writer import Blank

KIND = "proxmox_virtual_environment_vm"
_BIOS = "seabios"
"""The firmware of a VM that does not say it."""
_ENDPOINT = Blank("the URL of the API, such as https://pve.example.internal:8006", "https://fill-in:8006")


def virtual(machine: Machine, resources: Sequence[Attributes]) -> Virtual | None:
    """Return what a stack file says of the VM that a machine is, by its name or address; None where there is none."""
    vms = each_of(KIND, resources)
    found = next((vm for vm in vms if vm.get("name") == machine.name or machine.address in _addresses(vm)), None)
    if found is None:
        return None
    hosts = Counter(vm["node_name"] for vm in vms)
    cpu, memory, disk, card = (first(found, block) for block in ("cpu", "memory", "disk", "network_device"))
    mappings = sorted({each["mapping"] for vm in vms for each in vm.get("hostpci") or () if each.get("mapping")})
    platform = {
        "kind": "proxmox",
        "endpoint": _ENDPOINT,
        "host": hosts.most_common(1)[0][0],
        "datastore": disk.get("datastore_id"),
        "bridge": card.get("bridge"),
        "vlan": card.get("vlan_id") or None,
        "pciMappings": mappings or None,
    }
    node = {
        "vmId": int(found["vm_id"]),
        "host": found["node_name"] if found["node_name"] != platform["host"] else None,
        "adopt": True,
        "cores": cpu.get("cores"),
        "cpu": cpu.get("type"),
        "memory": memory.get("dedicated"),
        "diskSize": disk.get("size"),
        "bios": _BIOS if (found.get("bios") or _BIOS) == _BIOS else None,
        "tpm": True if found.get("tpm_state") else None,
        "pci": [_device(each) for each in found.get("hostpci") or ()] or None,
    }
    return Virtual(said(platform), said(node))


def _device(block: Attributes) -> dict[str, Any]:
    return said({key: block.get(key) for key in ("mapping", "device", "pcie", "rombar", "xvga")})


def _addresses(vm: Attributes) -> list[object]:
    """Return the addresses that the guest agent told."""
    return [ip_address(each) for several in vm.get("ipv4_addresses") or () for each in several]
