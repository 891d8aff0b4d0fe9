"""Compare a user volume as a node reports it with a new config."""

from collections.abc import Mapping

from talos_stacks.clients.talos.hardware import Hardware, VolumeStatus
from talos_stacks.lifecycle.inspection.disks import select_disks
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get


def is_harmless(config: Configuration, name: str, statuses: Mapping[str, VolumeStatus], machine: Hardware) -> bool:
    """Return whether a volume already has the type, the filesystem and the disk of a config, or does not work."""
    status = statuses.get(f"u-{name}")
    if status is None:
        return False
    if status.phase != status.READY:
        return status.phase in (status.FAILED, status.WAITING)
    (volume,) = (document.values for document in config.of_kind("UserVolumeConfig") if document.name == name)
    volume_type = volume.get("volumeType") or "partition"
    if volume_type == "partition" and not status.parent_location:  # Talos finds a former partition by its label.
        return any(content.partition_label == f"u-{name}" for content in machine.contents)
    if not status.location:
        return volume_type == "directory"
    filesystem = str(get(volume, "filesystem", "type") or "xfs").upper()
    if dict(VolumeStatus.Filesystem.items()).get(filesystem) != status.filesystem:
        return False
    if status.parent_location:
        return volume_type == "partition"
    selector = str(get(volume, "provisioning", "diskSelector", "match"))
    disks = select_disks(selector, machine.disks, machine.system_disk) or ()
    return volume_type == "disk" and [disk.dev_path for disk in disks] == [status.location]
