"""The stack file key that gives a VM each of its inputs, for messages."""

from talos_stacks.findings import Path
from talos_stacks.topology import ProxmoxNode, Topology


def key_path(topology: Topology, node: ProxmoxNode, key: str) -> Path:
    """Return the location of a node's ``datastore`` or ``bridge``, which it may inherit from ``platform``."""
    return (*topology.place_of(node), key) if getattr(node, key) else ("platform", key)


def input_keys(node: ProxmoxNode) -> dict[str, Path]:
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
        "smbios": ("smbiosSerial",),
        "tpmState": ("tpm",),
    }
    for index in range(len(node.network_devices)):
        for name, key in (("bridge", "bridge"), ("macAddress", "mac"), ("vlanId", "vlan")):
            keys[f"networkDevices.{index + 1}.{name}"] = ("networkDevices", index, key)
    return keys
