"""Proxmox VE: a virtual machine, its processors and the devices that are passed through to it."""

import re
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from talos_stacks.findings import near
from talos_stacks.topology.model import Model, refuse
from talos_stacks.topology.node import Node
from talos_stacks.topology.types import Flag, Interface, Mac, Text, Whole, matching, text, typed
from talos_stacks.topology.volume import VolumeName

# Below x86-64-v2, which Talos checks at boot and halts without.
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
"""The others that Proxmox VE has and its provider takes."""
_CUSTOM_CPU = "custom-.+"
"""One that somebody has described in Proxmox VE."""
_SERIAL = 20
"""Characters of a disk's serial number."""
_SLOTS = tuple(f"hostpci{number}" for number in range(16))
_MAPPING = r"[A-Za-z][A-Za-z0-9_-]+"
_MAPPING_NAME = matching(
    _MAPPING, "the name of a resource mapping", "write letters, digits, - and _, a letter first, such as gpu0"
)


def parse_cpu(raw: object) -> str:
    """Take a CPU type that Proxmox VE has; refuse those that Talos cannot boot on."""
    cpu = text(raw, "a CPU type")
    if cpu in _OLD_CPUS:
        refuse("is a CPU that Talos cannot boot on (it needs x86-64-v2)", "write x86-64-v2-AES or host")
    if cpu not in _CPUS and not re.fullmatch(_CUSTOM_CPU, cpu):
        cure = f"write x86-64-v2-AES or host, or custom- and the name of a model of your own{near(cpu, _CPUS)}"
        refuse("is not a CPU type that Proxmox VE has", cure)
    return cpu


def parse_mapping(raw: object) -> str:
    """Take the name of a PCI resource mapping; refuse a raw PCI address, which an API token may not use."""
    name = text(raw, "the name of a resource mapping")
    if re.fullmatch(r"([0-9a-fA-F]{4}:)?[0-9a-fA-F]{2}:[0-9a-fA-F]{2}(\.[0-9a-fA-F])?", name):
        refuse(
            "is a raw PCI address, which Proxmox takes from root's password only, not from an API token",
            "make a resource mapping in Proxmox (Datacenter, Resource Mappings), list it in platform.pciMappings "
            "and write its name as mapping",
        )
    return _MAPPING_NAME(raw)


Cpu = Annotated[str, *typed(parse_cpu, "x86-64-v2-AES", anyOf=[{"enum": list(_CPUS)}, {"pattern": f"^{_CUSTOM_CPU}$"}])]
Vlan = Annotated[Whole, Field(ge=1, le=4094)]
Mapping = Annotated[str, *typed(parse_mapping, "", _MAPPING)]
Slot = Annotated[
    str,
    *typed(matching("|".join(_SLOTS), "a PCI slot", "write hostpci0 to hostpci15, or leave it out"), enum=list(_SLOTS)),
]


class PciDevice(Model):
    """A device of the host that is passed through, by its resource mapping."""

    mapping: Mapping = Field(examples=["gpu0"])
    """The resource mapping, one of platform.pciMappings."""
    device: Slot | None = None
    """The slot in the VM; the first that is free, from hostpci0, when left out."""
    pcie: Flag = True
    """Whether it is a PCI Express device."""
    rombar: Flag = True
    """Whether its ROM is visible to the VM."""
    xvga: Flag = False
    """Whether it is the VM's primary graphics card."""


def _last_octet(data: dict[str, Any]) -> int:
    """Of the address of IPv4, if there is one."""
    return int(min(data["addresses"], key=lambda address: int(address.version))) & 0xFF


def _with_slots(devices: tuple[PciDevice, ...]) -> tuple[PciDevice, ...]:
    taken = {device.device for device in devices}
    free = (slot for slot in _SLOTS if slot not in taken)
    return tuple(each if each.device else each.model_copy(update={"device": next(free, None)}) for each in devices)


class DataDisk(Model):
    """A disk of its own, mounted at /var/mnt/<name>. Talos tells it from the others by its serial number."""

    slot: Annotated[Whole, Field(ge=1, le=30)] = Field(examples=[1])
    """Its place on the SCSI bus, which it keeps when others go. The system disk has 0."""
    size: Annotated[Whole, Field(ge=1)] = Field(examples=[100])
    """Its size in GiB; it can grow."""
    datastore: Text | None = None
    """Where it lives, if not in platform.datastore."""
    filesystem: Literal["xfs", "ext4", "none"] = "xfs"
    """The filesystem; none leaves the disk to others, such as Ceph."""


class NetworkDevice(Model):
    """One more network interface, behind the one with the node's address. otherLinks says what it is for."""

    bridge: Interface | None = Field(default=None, examples=["vmbr1"])
    """The bridge it is on, where it is not platform.bridge."""
    vlan: Vlan | None = None
    """Its VLAN tag; none when left out."""
    mac: Mac | None = None
    """Its MAC address; Proxmox VE makes one up."""


def serial_of(name: str) -> str:
    """The serial number of a volume's disk: its name, cut where Proxmox VE takes no more."""
    return name[:_SERIAL]


class ProxmoxNode(Node):
    """A virtual machine."""

    cores: Annotated[Whole, Field(ge=1, le=2304)] = Field(examples=[4])
    """Processor cores; Talos needs 2 on a control plane."""
    memory: Annotated[Whole, Field(ge=1024)] = Field(examples=[8192])
    """Memory in MiB, fixed; Talos needs 2048 on a control plane, 1024 on a worker."""
    disk_size: Annotated[Whole, Field(ge=10)] = 32
    """The system disk in GiB; Talos needs 10."""
    vm_id: Annotated[Whole, Field(ge=100, le=999_999_999)] = Field(default_factory=_last_octet)
    """The VM's id, 100 or more; the last octet of its address when left out."""
    host: Text | None = None
    """The Proxmox node it is made on, where it is not platform.host."""
    bios: Literal["ovmf", "seabios"] = "ovmf"
    """Its firmware: UEFI, or the BIOS of old. With another one it is another VM."""
    cpu: Cpu | None = None
    """Its CPU type, where it is not platform.cpu."""
    pci: Annotated[tuple[PciDevice, ...], Field(max_length=16), AfterValidator(_with_slots)] = ()
    """Devices of the host that are passed through."""
    volumes: dict[VolumeName, DataDisk] = Field(default_factory=dict)
    """Its other disks by name; only workers mount some. They are the VM's: who deletes it deletes them."""
    mac: Mac | None = None
    """The MAC address of its network interface, where a switch or a DHCP server knows it; Proxmox VE makes one up."""
    network_devices: Annotated[tuple[NetworkDevice, ...], Field(max_length=31)] = ()
    """More network interfaces: eth1, eth2 and so on. They can come and go while it runs."""
    adopt: Flag = False
    """Whether the VM with its vmId is there already: the stack takes it over as it is. Take this out afterwards."""
    tpm: Flag = False
    """Whether it has a TPM 2.0, with which disk encryption can seal a key. Decide it before the VM is made."""

    @property
    def interfaces(self) -> tuple[str, ...]:
        """The one with its address, and those that the stack file adds."""
        return tuple(f"eth{number}" for number in range(1 + len(self.network_devices)))

    @property
    def has_tpm(self) -> bool:
        """Whether one was asked for."""
        return self.tpm

    @property
    def tpm_setting(self) -> str:
        """The platform makes one."""
        return "tpm: true"

    @property
    def system_disk_size(self) -> int:
        """The size that the stack file says."""
        return self.disk_size
