"""Find the data that an installation would erase. Talos's installer overwrites its disk without looking."""

from talos_stacks.clients.talos.hardware import MBR, Hardware
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig.checks.waivers import NODE_FAULT

DISK_DATA = "data on installDisk"
_BOOT_LABELS = frozenset(("EFI", "BIOS", "BOOT", "META", "STATE"))
_SYSTEM_LABELS = _BOOT_LABELS | {"EPHEMERAL", "IMAGECACHE", "ETCD", "CRI", "KUBELET", "LOG"}
_NEVER_A_SYSTEM = frozenset(("bluestore", "zfs", "iso9660"))
_NEVER_TALOS = _NEVER_A_SYSTEM | {"lvm2-pv"}
_MAX_BIOS_BOOT = 8 << 20  # bytes: GRUB's partition, which has no filesystem


def foreign_formats(hardware: Hardware, path: str, *, rejoins: bool = False) -> list[str]:
    """Return the formats on a disk, without Talos's partitions. A node that ``rejoins`` owns the volumes there too."""
    items = [item for item in hardware.contents if path in (item.dev_path, item.parent_dev_path)]
    was_system_disk = any(item.partition_label in _BOOT_LABELS for item in items)
    own_volumes = ("s-", "u-", "r-") if rejoins else ("s-",)
    formats = set()
    for item in items:
        if item.partition_label in _SYSTEM_LABELS and item.name not in _NEVER_TALOS:
            continue
        if was_system_disk and item.partition_label.startswith(own_volumes):
            continue
        if item.name or item.parent_dev_path:
            formats.add(item.name or "partition")
    return sorted(formats - {"gpt"})


def data_fault(
    hardware: Hardware, path: str, node: str, *, replaces_system: bool = False, rejoins: bool = False
) -> Fault | None:
    """Return the fault of installing to a disk with data. ``replaces_system`` allows erasing an operating system."""
    formats = foreign_formats(hardware, path, rejoins=rejoins)
    if not formats:
        return None
    problem = f"{path} has {'+'.join(formats)}, which the installation would erase"
    may_boot = MBR in formats or _has_boot_partition(hardware, path)
    if replaces_system and may_boot and _NEVER_A_SYSTEM.isdisjoint(formats):
        return Fault(DISK_DATA, problem, "it is taken for the system disk of the kubeadm node", path, blocks=False)
    waiver = f"{{ check: {NODE_FAULT}, node: {node}, value: {DISK_DATA}, reason: not needed }}"
    hint = f"select another disk, or to erase this one, add to waivers: {waiver}"
    return Fault(DISK_DATA, problem, hint, path, destroys_data=True)


def _has_boot_partition(hardware: Hardware, path: str) -> bool:
    partitions = (item for item in hardware.contents if item.parent_dev_path == path)
    return any(item.name == "vfat" or (not item.name and item.size <= _MAX_BIOS_BOOT) for item in partitions)
