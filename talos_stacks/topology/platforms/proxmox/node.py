"""A Proxmox VE node: a VM with its CPU, disks, network devices and PCI passthrough devices."""

import re
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field

from talos_stacks.findings import Path, did_you_mean
from talos_stacks.topology.model import Exclusive, Model, reject
from talos_stacks.topology.node import Node
from talos_stacks.topology.pasted_text import AsciiName, Bridge
from talos_stacks.topology.types import Flag, Integer, Mac, matching, text, typed
from talos_stacks.topology.volume import VolumeName

# CPU types below x86-64-v2. Talos checks for that level at boot and halts without it.
_OLD_CPUS = frozenset(
    {"486", "pentium", "pentium2", "pentium3", "coreduo", "core2duo", "Conroe", "Penryn", "athlon", "phenom"}
    | {"Opteron_G1", "Opteron_G2", "Opteron_G3", "kvm32", "kvm64", "qemu32", "qemu64", "x86-64-v1"}
)
_CPU_NAMES = """
host max x86-64-v2 x86-64-v2-AES x86-64-v3 x86-64-v4 Broadwell Broadwell-IBRS Broadwell-noTSX Broadwell-noTSX-IBRS
Cascadelake-Server Cascadelake-Server-noTSX Cascadelake-Server-v2 Cascadelake-Server-v4 Cascadelake-Server-v5 Cooperlake
Cooperlake-v2 EPYC EPYC-Genoa EPYC-IBPB EPYC-Milan EPYC-Rome EPYC-Rome-v2 EPYC-Rome-v3 EPYC-Rome-v4 EPYC-v3 EPYC-v4
Haswell Haswell-IBRS Haswell-noTSX Haswell-noTSX-IBRS Icelake-Client Icelake-Client-noTSX Icelake-Server
Icelake-Server-noTSX Icelake-Server-v3 Icelake-Server-v4 Icelake-Server-v5 Icelake-Server-v6 IvyBridge IvyBridge-IBRS
KnightsMill Nehalem Nehalem-IBRS Opteron_G4 Opteron_G5 SandyBridge SandyBridge-IBRS SapphireRapids Skylake-Client
Skylake-Client-IBRS Skylake-Client-noTSX-IBRS Skylake-Client-v4 Skylake-Server Skylake-Server-IBRS
Skylake-Server-noTSX-IBRS Skylake-Server-v4 Skylake-Server-v5 Westmere Westmere-IBRS
"""
_CPUS = tuple(_CPU_NAMES.split())
"""The other CPU types that both Proxmox VE and its provider accept."""
_CUSTOM_CPU = "custom-.+"
"""A custom CPU model defined in Proxmox VE."""
_MAX_SERIAL_LENGTH = 20
"""The maximum length of a disk serial number."""
EPHEMERAL = "EPHEMERAL"
"""The name of the disk for /var among a VM's disks. No volume can have it, because their names are lowercase."""
_SLOTS = tuple(f"hostpci{number}" for number in range(16))
_MAPPING = r"[A-Za-z][A-Za-z0-9_-]+"
_MAPPING_NAME = matching(
    _MAPPING, "a valid resource mapping name", "use letters, digits, - and _, starting with a letter, such as gpu0"
)


def parse_cpu(raw: object) -> str:
    """Parse a Proxmox VE CPU type that Talos can boot on."""
    if type(raw) is int:
        reject("is not a CPU type", "set the number of CPUs with a node's key cores")
    cpu = text(raw, "a CPU type")
    if cpu in _OLD_CPUS:
        reject("cannot boot Talos, which requires x86-64-v2", "use x86-64-v2-AES or host")
    if cpu not in _CPUS and not re.fullmatch(_CUSTOM_CPU, cpu):
        hint = f"use x86-64-v2-AES, host, or custom-NAME for your own model{did_you_mean(cpu, _CPUS)}"
        reject("is not a Proxmox VE CPU type", hint)
    return cpu


def parse_mapping(raw: object) -> str:
    """Parse a PCI resource mapping name. Reject a raw PCI address, which an API token may not use."""
    name = text(raw, "a resource mapping name")
    if re.fullmatch(r"([0-9a-fA-F]{4}:)?[0-9a-fA-F]{2}:[0-9a-fA-F]{2}(\.[0-9a-fA-F])?", name):
        reject(
            "is a raw PCI address, which Proxmox accepts only with the root password, not with an API token",
            "create a resource mapping in Proxmox (Datacenter > Resource Mappings), list it in platform.pciMappings "
            "and use its name here",
        )
    return _MAPPING_NAME(raw)


Cpu = Annotated[str, *typed(parse_cpu, "x86-64-v2-AES", anyOf=[{"enum": list(_CPUS)}, {"pattern": f"^{_CUSTOM_CPU}$"}])]
ScsiController = Literal["virtio-scsi-single", "virtio-scsi-pci"]
"""The controllers on which Talos can tell a disk's slot."""
Vlan = Annotated[Integer, Field(ge=1, le=4094)]
CacheMode = Literal["none", "directsync", "writethrough", "writeback", "unsafe"]
DiskSlot = Annotated[Integer, Field(ge=1, le=30)]
Mapping = Annotated[str, *typed(parse_mapping, "", _MAPPING)]
Slot = Annotated[
    str,
    *typed(matching("|".join(_SLOTS), "a PCI slot", "use hostpci0 to hostpci15, or remove the key"), enum=list(_SLOTS)),
]


class PciDevice(Model):
    """A host PCI device to pass through to the VM."""

    mapping: Mapping = Field(examples=["gpu0"])
    """The name of the device's resource mapping, which must be listed in `platform.pciMappings`."""
    device: Slot | None = None
    """The VM's PCI slot. Defaults to the first free slot, starting at hostpci0."""
    pcie: Flag = True
    """Pass the device through as PCI Express."""
    rombar: Flag = True
    """Make the device's ROM visible to the VM."""
    xvga: Flag = False
    """Use the device as the VM's primary GPU."""


def _last_octet(data: dict[str, Any]) -> int:
    """Return the last byte of the node's address, preferring IPv4."""
    return int(min(data["addresses"], key=lambda address: int(address.version))) & 0xFF


def _with_slots(devices: tuple[PciDevice, ...]) -> tuple[PciDevice, ...]:
    used = {pci.device for pci in devices}
    free = (slot for slot in _SLOTS if slot not in used)
    return tuple(pci if pci.device else pci.model_copy(update={"device": next(free, None)}) for pci in devices)


class VmDisk(Model):
    """A disk besides the system disk. Talos finds it by its slot."""

    slot: DiskSlot = 1
    """The disk's SCSI slot, which cannot change later. The system disk uses slot 0."""
    size: Annotated[Integer, Field(ge=1)] = Field(examples=[100])
    """The disk size in GiB. It can be increased later."""
    datastore: AsciiName | None = None
    """The datastore for the disk. Defaults to the node's `datastore`."""
    cache: CacheMode | None = None
    """The disk's cache mode. Defaults to the node's `diskCache`."""


class DataDisk(VmDisk):
    """A data disk, mounted at /var/mnt/<name>. Talos finds it by its slot."""

    slot: DiskSlot = Field(examples=[1])
    """The disk's SCSI slot, which cannot change later. The system disk uses slot 0."""
    filesystem: Literal["xfs", "ext4", "none"] = "xfs"
    """The filesystem to format the disk with. Use none to leave it raw and unmounted, such as for Ceph."""


class NetworkDevice(Model):
    """An additional network device, after the primary one. Configure its addresses in `otherLinks`."""

    bridge: Bridge | None = Field(default=None, examples=["vmbr1"])
    """The bridge to attach the device to. Defaults to the node's `bridge`."""
    vlan: Vlan | None = None
    """The VLAN tag. By default, the device is untagged."""
    mac: Annotated[Mac | None, Exclusive("MAC address")] = None
    """The device's MAC address. By default, Proxmox VE generates one."""


def interface_of(disk: VmDisk) -> str:
    """Return the name of a disk in the VM's configuration, such as scsi1."""
    return f"scsi{disk.slot}"


def serial_of(name: str) -> str:
    """Return the serial number of a volume's disk: its name, truncated to the Proxmox VE limit.

    It tells the state and the VM's configuration which volume owns a disk. Talos does not see it.
    """
    return name[:_MAX_SERIAL_LENGTH]


def key_of(name: str) -> Path:
    """Return the location of one of a node's ``extra_disks`` in its entry."""
    return ("ephemeral",) if name == EPHEMERAL else ("volumes", name)


def vm_tags(cluster: str, role: str) -> set[str]:
    """Return the tags that every VM gets."""
    return {"talos", cluster, role}


def smbios_serial(name: str, vm_id: int) -> str:
    """Return the serial number that has a VM's name and ID, as NoCloud options.

    Source: the node options of sergelogvinov/proxmox-csi-plugin, and ``acquireConfig`` in Talos's nocloud platform.
    """
    return f"h={name};i={vm_id}"


class ProxmoxNode(Node):
    """A Proxmox VE virtual machine."""

    cores: Annotated[Integer, Field(ge=1, le=2304)] = Field(examples=[4])
    """The number of CPU cores. Talos needs at least 2 on a control plane node."""
    memory: Annotated[Integer, Field(ge=1024)] = Field(examples=[8192])
    """The fixed memory size in MiB. Talos needs at least 2048 on a control plane node, and 1024 on a worker."""
    disk_size: Annotated[Integer, Field(ge=1)] = 32
    """The system disk size in GiB. Talos needs at least 10, or 5 with `ephemeral`. The disk can only grow."""
    vm_id: Annotated[
        Integer,
        Field(ge=100, le=999_999_999),
        Exclusive("VM ID", lambda node, topology: topology.platform.on_server(node.vm_id)),
    ] = Field(default_factory=_last_octet)
    """The VM ID, at least 100. Defaults to the last octet of the address that the node was created with."""
    host: AsciiName | None = None
    """The VM's Proxmox host. Defaults to `platform.host`. Changing it migrates the VM."""
    bios: Literal["ovmf", "seabios"] = "ovmf"
    """The firmware: ovmf (UEFI) or seabios (legacy BIOS). Changing it replaces the VM."""
    cpu: Cpu | None = None
    """The VM's CPU type. Defaults to `platform.cpu`."""
    scsi_controller: ScsiController | None = None
    """The VM's SCSI controller. Defaults to `platform.scsiController`."""
    pci: Annotated[tuple[PciDevice, ...], Field(max_length=16), AfterValidator(_with_slots)] = ()
    """Host PCI devices to pass through to the VM."""
    volumes: dict[VolumeName, DataDisk] = Field(default_factory=dict)
    """Data disks by name. They belong to the VM and are deleted with it."""
    mac: Annotated[Mac | None, Exclusive("MAC address")] = None
    """The MAC address of eth0, for when a switch or DHCP server needs a fixed one. By default, Proxmox VE generates
    one."""
    network_devices: Annotated[tuple[NetworkDevice, ...], Field(max_length=31)] = ()
    """Additional network devices, which become eth1, eth2 and so on. They can be changed while the VM runs."""
    datastore: AsciiName | None = None
    """The datastore for the VM's disks. Defaults to `platform.datastore`."""
    bridge: Bridge | None = None
    """The bridge for the primary network device. Defaults to `platform.bridge`."""
    vlan: Annotated[Integer, Field(ge=0, le=4094)] | None = None
    """The VLAN tag for the primary network device, or 0 for none. Defaults to `platform.vlan`."""
    disk_cache: CacheMode | None = None
    """The cache mode of the VM's disks. Defaults to `platform.diskCache`."""
    on_boot: Flag | None = None
    """Start the VM when its host boots. Defaults to `platform.onBoot`."""
    smbios_serial: Flag | None = None
    """Put the VM's name and ID into its SMBIOS serial number. Defaults to `platform.smbiosSerial`."""
    ephemeral: VmDisk | None = None
    """A separate disk for /var, which holds images, logs, emptyDir volumes and etcd data. Set this before the VM is
    created. By default, /var is on the system disk."""
    adopt: Flag = False
    """Import the existing VM with this `vmId` into the stack unchanged. Remove this key after the import."""
    tpm: Flag = False
    """Add a TPM 2.0, which can seal a disk encryption key. Set this before the VM is created."""

    def desired_vm_id(self, current: float | None) -> int:
        """Return the ID that the VM is to have. Without `vmId`, an existing one keeps its ``current`` ID."""
        return int(current) if current and "vm_id" not in self.model_fields_set else self.vm_id

    @property
    def extra_disks(self) -> dict[str, VmDisk]:
        """The disks besides the system disk by name: the one for /var, and the volumes."""
        if self.ephemeral:
            return {EPHEMERAL: self.ephemeral, **self.volumes}
        return dict(self.volumes)

    @property
    def is_vm(self) -> bool:
        """Always true on this platform."""
        return True

    @property
    def vm_title(self) -> str:
        """The VM by its ID."""
        return f"VM {self.vm_id}"

    @property
    def is_imported(self) -> bool:
        """Whether the node has `adopt`."""
        return self.adopt

    def as_imported(self) -> Self:
        """Return this node with `adopt`. The stack file identifies its VM anyway."""
        return self.model_copy(update={"adopt": True})

    @property
    def interfaces(self) -> tuple[str, ...]:
        """The primary interface and the additional network devices."""
        return tuple(f"eth{number}" for number in range(1 + len(self.network_devices)))

    @property
    def has_legacy_bios(self) -> bool:
        """Whether the stack file chooses SeaBIOS."""
        return self.bios == "seabios"

    @property
    def has_tpm(self) -> bool:
        """Whether the stack file adds a TPM."""
        return self.tpm

    @property
    def tpm_setting(self) -> str:
        """The setting that adds a virtual TPM."""
        return "tpm: true"

    @property
    def system_disk_size(self) -> int:
        """The system disk size from the stack file."""
        return self.disk_size
