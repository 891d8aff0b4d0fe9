"""Find the data that an installation would erase. Talos's installer overwrites its disk without looking."""

from talos_stacks.clients.talos.hardware import Hardware
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig.checks.waivers import NODE_FAULT

DISK_DATA = "data on installDisk"
_BOOT_LABELS = frozenset(("EFI", "BIOS", "BOOT", "META", "STATE"))
_SYSTEM_LABELS = _BOOT_LABELS | {"EPHEMERAL", "IMAGECACHE", "ETCD", "CRI", "KUBELET", "LOG"}
_VOLUME_PREFIXES = ("u-", "r-", "s-")
_NEVER_A_SYSTEM = frozenset(("bluestore", "zfs", "iso9660"))


def foreign_formats(hardware: Hardware, path: str) -> list[str]:
    """Return the formats on a disk, without what a reset leaves of a Talos system disk."""
    items = [item for item in hardware.contents if path in (item.dev_path, item.parent_dev_path)]
    was_system_disk = any(item.partition_label in _BOOT_LABELS for item in items)
    formats = set()
    for item in items:
        label = item.partition_label
        if label in _SYSTEM_LABELS or (was_system_disk and label.startswith(_VOLUME_PREFIXES)):
            continue
        if item.name or item.parent_dev_path:
            formats.add(item.name or "partition")
    return sorted(formats - {"gpt"})


def data_fault(hardware: Hardware, path: str, node: str, *, replaces_system: bool = False) -> Fault | None:
    """Return the fault of installing to a disk with data. ``replaces_system`` allows erasing an operating system."""
    formats = foreign_formats(hardware, path)
    if not formats:
        return None
    problem = f"{path} has {'+'.join(formats)}, which the installation would erase"
    has_partitions = any(item.parent_dev_path == path for item in hardware.contents)
    if replaces_system and has_partitions and _NEVER_A_SYSTEM.isdisjoint(formats):
        return Fault(DISK_DATA, problem, "it is taken for the system disk of the kubeadm node", path, blocks=False)
    waiver = f"{{ check: {NODE_FAULT}, node: {node}, value: {DISK_DATA}, reason: not needed }}"
    hint = f"select another disk, or to erase this one, add to waivers: {waiver}"
    return Fault(DISK_DATA, problem, hint, path, destroys_data=True)
