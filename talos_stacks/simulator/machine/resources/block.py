"""The resources about disks, volumes and the installation. Types and IDs are those of pkg/machinery/resources."""

import json
from collections.abc import Iterator

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.block.install_disk import UNATTENDED
from talos_stacks.simulator.machine.block.volume_config import SYSTEM_VOLUMES
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType

_FORMATS_WITH_UUID = frozenset(("xfs", "ext4", "btrfs", "luks", "swap", "gpt"))
"""Source: the probers in blkid/internal/filesystems of siderolabs/go-blockdevice v2.0.32."""


def locations(session: ResourceContext) -> dict[str, str]:
    """Return the block device of each system volume by label. A volume that is a directory has an empty one."""
    return {name: status.location for name, status in session.volumes.statuses.items() if name in SYSTEM_VOLUMES}


def _id(path: str) -> str:
    return path.removeprefix("/dev/")


def _disks(session: ResourceContext) -> Iterator[Item]:
    for disk in session.hardware.block_devices:
        yield Item(_id(disk.name), specs.DiskSpec(**disk.spec).SerializeToString(), json.dumps(disk.spec))


def _system_disk(session: ResourceContext) -> Iterator[Item]:
    if path := session.machine.partitions.system_disk:
        spec = specs.SystemDiskSpec(disk_id=_id(path), dev_path=path)
        yield Item("system-disk", spec.SerializeToString(), json.dumps({"diskID": spec.disk_id, "devPath": path}))


def _devices(session: ResourceContext) -> Iterator[Item]:
    for disk in session.hardware.block_devices:
        yield Item.of(_id(disk.name), specs.DeviceSpec())
        for partition in session.machine.partitions.on(disk.name):
            if partition.number:
                spec = specs.DeviceSpec(partition_name=partition.label, parent=_id(disk.name))
                yield Item.of(_id(partition.path), spec)


def _discovered_volumes(session: ResourceContext) -> Iterator[Item]:
    partitions = session.machine.partitions
    has_offsets = releases.minor(session.entry.version) >= releases.PARTITION_OFFSETS
    for disk in session.hardware.block_devices:
        if disk.size:
            name = "squashfs" if disk.name.startswith("/dev/loop") else partitions.format_of(disk.name)
            spec = specs.DiscoveredVolumeSpec(dev_path=disk.name, size=disk.size, name=name)
            if name in _FORMATS_WITH_UUID:
                spec.uuid = partitions.on(disk.name)[0].uuid
            yield _discovered(spec)
        for partition in partitions.on(disk.name):
            if partition.number:
                yield _discovered(
                    specs.DiscoveredVolumeSpec(
                        dev_path=partition.path,
                        size=partition.size,
                        name=partition.format,
                        partition_label=partition.label,
                        partition_uuid=partition.uuid,
                        parent_dev_path=disk.name,
                        offset=partitions.offset_of(partition) if has_offsets else 0,
                    )
                )


def _discovered(spec: specs.DiscoveredVolumeSpec) -> Item:
    yaml_spec = {field.name: value for field, value in spec.ListFields()}
    return Item(_id(spec.dev_path), spec.SerializeToString(), json.dumps(yaml_spec))


def _volume_statuses(session: ResourceContext) -> Iterator[Item]:
    for name, status in sorted(session.volumes.statuses.items()):
        yield Item.of(name, status, phase=status.Phase.Name(status.phase).lower())


def _install_status(session: ResourceContext) -> Iterator[Item]:
    if any(session.settings.kind(UNATTENDED)):
        status = session.install_status
        yield Item.of("unattended-install", status, phase=status.Phase.Name(status.phase).lower().replace("_", "-"))


_DISK_COLUMNS = (
    *(("Size", "{.pretty_size}"), ("Read Only", "{.readonly}"), ("Transport", "{.transport}")),
    *(("Rotational", "{.rotational}"), ("WWID", "{.wwid}"), ("Model", "{.model}"), ("Serial", "{.serial}")),
)
_DISCOVERED_COLUMNS = (("Discovered", "{.name}"), ("PartitionLabel", "{.partition_label}"))
_VOLUME_COLUMNS = (("Phase", "{.phase}"), ("Location", "{.location}"))
VOLUME_STATUS = ResourceType("VolumeStatuses.block.talos.dev", "runtime", (), _volume_statuses, columns=_VOLUME_COLUMNS)
BLOCK = (
    ResourceType("Disks.block.talos.dev", "runtime", (), _disks, columns=_DISK_COLUMNS),
    ResourceType("SystemDisks.block.talos.dev", "runtime", (), _system_disk, columns=(("Disk", "{.diskID}"),)),
    ResourceType("DiscoveredVolumes.block.talos.dev", "runtime", (), _discovered_volumes, columns=_DISCOVERED_COLUMNS),
    ResourceType("BlockDevices.block.talos.dev", "runtime", (), _devices),
    VOLUME_STATUS,
    ResourceType("UnattendedInstallStatuses.runtime.talos.dev", "runtime", (), _install_status, since=14),
)
