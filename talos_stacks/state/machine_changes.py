"""A node's VM as its owner thinks of it, before and after an update, and its description in a plan."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.state.proxmox import VmMigration

SYSTEM_DISK = "system disk"
"""The name of that disk. No volume can have it."""
_DISK_SIZE = "size"
"""The input for a disk's size. A disk grows without a reboot."""
DISK_REVISION = "disks."
"""Starts the tag that counts the changes of a VM's disks which bypass the provider, and need a restart."""
DEFAULTS = "__defaults"
"""The key under which Pulumi's Terraform bridge lists the inputs that it has added to an object."""

Change = tuple[tuple[str, ...], Any, Any]
"""The path of an input, its old value and its new value."""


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
    settings: Mapping[str, str] = frozendict()
    """Further values by their stack file keys, such as ``flavor``."""
    disks: Sequence[Disk] = ()
    """The disks that the stack owns."""
    other_disks: Sequence[Disk] = ()
    size_unit: str = "GiB"
    unread: str = ""
    """Why these values come from the state, although the platform was to be asked."""

    @property
    def deleted_disks(self) -> list[Disk]:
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
        if self.old is None or self.new is None or self.is_replaced:
            return []
        kept = {disk.slot for disk in self.new.disks}
        return [disk for disk in self.old.disks if disk.slot and disk.slot not in kept]

    @property
    def deleted_disks(self) -> list[Disk]:
        if self.old and (self.is_replaced or self.new is None):
            return self.old.deleted_disks
        return []


def describe_change(change: MachineChange) -> list[str]:
    """Return a line for the VM, and one for each disk. A value that changes has an arrow."""
    old, new = change.old, change.new
    before, after = old or new, new or old
    if before is None or after is None:
        return []
    lines = list(_describe_values(old or ReportedVm(), after))
    for disk in change.deleted_disks:
        if change.is_given_up:
            lines.append(f"{_label(disk)}: given up with its data{_details(disk, before)}; it stays on {before.host}")
        else:
            lines.append(f"{_label(disk)}: deleted with its data{_details(disk, before)}")
    if new:
        kept = {} if old is None or change.is_replaced else {(disk.name, disk.slot): disk for disk in old.disks}
        lines += [_describe_disk(kept.get((disk.name, disk.slot)), disk, new.size_unit) for disk in new.disks]
    for disk in change.detached_disks:
        fate = "stays as an unused disk" if disk.belongs_to_vm else "stays"
        lines.append(f"{_label(disk)}: detached{_details(disk, before)}; its data {fate}")
    lines += [f"not on the new VM: {device}" for device in change.lost_devices]
    if before.unread:
        unknown = " and may lack devices" if change.is_replaced else ""
        lines.append(f"the old values come from the state{unknown}, because {before.unread}")
    return lines


def describe_deleted_disks(machine: ReportedVm) -> str:
    """Name the disks that are deleted with a Proxmox VE VM, as the object of a sentence."""
    names = [f"{_noun(disk)}{_details(disk, machine, with_slot=True)}" for disk in machine.deleted_disks]
    listed = join_names(names) or "no disk"
    if machine.unread:
        return f"{listed}; this list comes from the state, and may lack disks, because {machine.unread}"
    return listed


def _describe_values(old: ReportedVm, new: ReportedVm) -> Iterator[str]:
    if new.vm_id:
        cores = f"{_arrow(old.cores, new.cores)} {'core' if new.cores == 1 and old.cores <= 1 else 'cores'}"
        memory = f"{_arrow(old.memory, new.memory)} MiB of memory"
        yield f"VM {_arrow(old.vm_id, new.vm_id)} on {_arrow(old.host, new.host)}: {cores}, {memory}"
    for key, value in new.settings.items():
        if old.settings.get(key) != value:
            yield f"{key}: {_arrow(old.settings.get(key), value)}"


def _describe_disk(old: Disk | None, new: Disk, unit: str) -> str:
    before = old or new
    text = f"{_arrow(before.size, new.size)} {unit}"
    if new.datastore:
        text += f" on {_arrow(before.datastore, new.datastore)}"
    if before.cache != new.cache:
        text += f", cache {_arrow(before.cache, new.cache)}"
    if old:
        return f"{_label(new)}: {text}"
    origin = "new" if new.name == SYSTEM_DISK else "new and empty"
    if new.volume:
        origin = f"the existing disk {new.volume}"
    return f"{_label(new)}: {origin}, {text}"


def _label(disk: Disk) -> str:
    name = disk.name or ("unused disk" if _is_unused(disk) else "disk")
    return f"{name} at {disk.slot}" if disk.slot else name


def _noun(disk: Disk) -> str:
    if disk.name == SYSTEM_DISK:
        return f"its {SYSTEM_DISK}"
    return disk.name or ("an unused disk" if _is_unused(disk) else "another disk")


def _is_unused(disk: Disk) -> bool:
    return disk.slot.startswith("unused")


def _details(disk: Disk, machine: ReportedVm, *, with_slot: bool = False) -> str:
    """Return what is known of a disk, in parentheses. A volume ID starts with its datastore."""
    slot = disk.slot if with_slot else ""
    size = f"{disk.size} {machine.size_unit}" if disk.size else ""
    known = ", ".join(filter(None, [slot, size, disk.volume or disk.datastore]))
    return f" ({known})" if known else ""


def _arrow(old: object, new: object) -> str:
    return f"{old} -> {new}" if old and old != new else str(new)


def diff_state(inputs: Any, outputs: Any, new: Any) -> Iterator[Change]:
    """Yield the new inputs that differ from a resource's inputs and from its outputs.

    The inputs of an imported resource lack every value that equals the provider's default. Its outputs have them.
    """
    differs_from_outputs = {path for path, _, _ in diff_inputs(outputs, new)}
    return (change for change in diff_inputs(inputs, new) if change[0] in differs_from_outputs)


def diff_inputs(old: Any, new: Any, path: tuple[str, ...] = ()) -> Iterator[Change]:
    """Yield each input that differs. None, False and 0 count as equal.

    A key that only ``old`` has is ignored, but a removed list item is not. So is a default where ``old`` has no value,
    because the bridge also adds it to an input that the program ignores.
    """
    if isinstance(new, Mapping):
        old_inputs = old if isinstance(old, Mapping) else {}
        for key, value in new.items():
            if key != DEFAULTS and (old_inputs.get(key) is not None or key not in new.get(DEFAULTS, ())):
                yield from diff_inputs(old_inputs.get(key), value, (*path, key))
    elif isinstance(new, list):
        for index, (old_value, new_value) in enumerate(zip_longest(old if isinstance(old, list) else [], new)):
            yield from diff_inputs(old_value, new_value, (*path, str(index)))
    elif (old or None) != (new or None):
        yield path, old, new


def reboot_causes(old: Any, new: Any, causes: Mapping[str, str], outputs: Any = None) -> set[str]:
    """Return the stack file keys that cause a reboot, given a machine's old and new inputs, and its old outputs."""
    changed = [".".join(path) for path, _, _ in diff_state(old, outputs or old, new) if path[-1] != _DISK_SIZE]
    if disk_revision(new) > disk_revision(outputs or old):
        changed.append("disks")
    longest_prefixes = (
        max((prefix for prefix in causes if f"{path}.".startswith(f"{prefix}.")), key=len, default="")
        for path in changed
    )
    keys = {causes[prefix] for prefix in longest_prefixes if prefix}
    migration = VmMigration.of(outputs or old, new)
    if migration and not migration.is_live:
        keys.add("host")
    return keys


def disk_revision(machine: Any) -> int:
    """Return the number in the ``DISK_REVISION`` tag of a machine's inputs or outputs, or 0 without one."""
    tags = (machine or {}).get("tags") or ()
    numbers = (tag.removeprefix(DISK_REVISION) for tag in tags if str(tag).startswith(DISK_REVISION))
    return max((int(number) for number in numbers if number.isdigit()), default=0)
