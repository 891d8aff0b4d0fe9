"""The stack file key that gives a VM each of its inputs, for messages."""

from collections.abc import Sequence

import pulumi_proxmoxve as proxmoxve

from talos_stacks.findings import Path
from talos_stacks.topology import ProxmoxNode
from talos_stacks.topology.platforms.proxmox.settings import interface_of, key_of


def input_keys(node: ProxmoxNode, disks: Sequence[proxmoxve.VmLegacyDiskArgs]) -> dict[str, Path]:
    """Return the node's key for each VM input. It overrides the platform's key, which other VMs may need as it is."""
    keys: dict[str, Path] = {
        "agent": ("image",),
        "bios": ("bios",),
        "cpu.cores": ("cores",),
        "cpu.type": ("cpu",),
        "disks": ("volumes",),
        "disks.0.cache": ("diskCache",),
        "disks.0.datastoreId": ("datastore",),
        "disks.0.size": ("diskSize",),
        "hostpcis": ("pci",),
        "memory.dedicated": ("memory",),
        "networkDevices": ("networkDevices",),
        "networkDevices.0.bridge": ("bridge",),
        "networkDevices.0.macAddress": ("mac",),
        "networkDevices.0.vlanId": ("vlan",),
        "scsiHardware": ("scsiController",),
        "smbios.serial": ("smbiosSerial",),
        "tpmState": ("tpm",),
    }
    for index in range(len(node.network_devices)):
        for name, key in (("bridge", "bridge"), ("macAddress", "mac"), ("vlanId", "vlan")):
            keys[f"networkDevices.{index + 1}.{name}"] = ("networkDevices", index, key)
    interfaces = [disk.interface for disk in disks]
    for name, disk in node.extra_disks.items():
        prefix = f"disks.{interfaces.index(interface_of(disk))}"
        keys[prefix] = key_of(name)
        for input_name, key in (("cache", "cache"), ("datastoreId", "datastore"), ("size", "size")):
            keys[f"{prefix}.{input_name}"] = (*key_of(name), key)
    return keys
