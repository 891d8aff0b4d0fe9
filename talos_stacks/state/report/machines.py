"""A node's VM as its owner thinks of it, before and after an update."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

SYSTEM_DISK = "system disk"
"""The name of that disk. No volume can have it."""


@dataclass(frozen=True)
class Disk:
    """A disk. A value that is unknown, or that the platform does not have, is empty or 0."""

    name: str
    """``SYSTEM_DISK``, or its name in the stack file. Empty for a disk that the stack does not own."""
    slot: str = ""
    """Its key in the VM's configuration, such as ``scsi1`` or ``unused0``."""
    size: int = 0
    datastore: str = ""
    cache: str = ""
    volume: str = ""
    """The platform's ID. A disk that the update creates has none."""
    belongs_to_vm: bool = True
    """Whether the platform deletes it with the VM. A CSI volume and a passed-through device survive."""


@dataclass(frozen=True)
class ReportedVm:
    """A VM at one moment. Only Proxmox VE has an ID, a host, cores and memory."""

    vm_id: int = 0
    host: str = ""
    cores: int = 0
    memory: int = 0
    """In MiB."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """Further values by their stack file keys, such as ``flavor``."""
    disks: Sequence[Disk] = ()
    """The disks that the stack owns."""
    other_disks: Sequence[Disk] = ()
    size_unit: str = "GiB"
    unread: str = ""
    """Why these values come from the state, although the platform was to be asked."""

    @property
    def deleted_disks(self) -> list[Disk]:
        """The disks that are deleted with the VM."""
        return [disk for disk in (*self.disks, *self.other_disks) if disk.belongs_to_vm]


@dataclass(frozen=True)
class MachineChange:
    """A VM before and after an update. For a held node, ``new`` is what it would get without the hold."""

    old: ReportedVm | None = None
    new: ReportedVm | None = None
    is_replaced: bool = False
    is_given_up: bool = False
    """The old VM is on an offline host, so it is only dropped from the state."""
    lost_devices: Sequence[str] = ()
    """What the old VM has and its replacement lacks, apart from the deleted disks. Each line ends with a hint."""

    @property
    def detached_disks(self) -> list[Disk]:
        """The disks that a VM that stays loses."""
        if self.old is None or self.new is None or self.is_replaced:
            return []
        kept = {disk.slot for disk in self.new.disks}
        return [disk for disk in self.old.disks if disk.slot and disk.slot not in kept]

    @property
    def deleted_disks(self) -> list[Disk]:
        """The disks that the update deletes."""
        if self.old and (self.is_replaced or self.new is None):
            return self.old.deleted_disks
        return []
