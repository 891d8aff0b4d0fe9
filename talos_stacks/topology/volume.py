"""Local volumes: dedicated disks that pods can use through the kubelet."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field

from talos_stacks.topology.disk import Disk
from talos_stacks.topology.model import Model, reject
from talos_stacks.topology.role import Role, RoleName
from talos_stacks.topology.types import Name, distinct, matching, typed

_MAX_NAME_LENGTH = 34
_SIZE = r"[1-9][0-9]*(MB|GB|TB|MiB|GiB|TiB)"


def _validate_name_length(name: str) -> str:
    if len(name) > _MAX_NAME_LENGTH:
        hint = f"use at most {_MAX_NAME_LENGTH} characters"
        reject("is too long for a volume name, which becomes a partition label", hint)
    return name


VolumeName = Annotated[Name, AfterValidator(_validate_name_length)]
Size = Annotated[str, *typed(matching(_SIZE, "a valid size", "use an integer and a unit, such as 100GiB"), "", _SIZE)]


class Volume(Model):
    """A filesystem on a dedicated disk, mounted at /var/mnt/<name>. Talos formats the disk if it is empty."""

    disk: Name = Field(examples=["local"])
    """The disk to use, by its name in each node's `disks`."""
    min_size: Size = Field(examples=["100GiB"])
    """The minimum size with a unit, such as 100GiB. The volume grows to fill the disk."""
    filesystem: Literal["xfs", "ext4"] = "xfs"
    """The filesystem to format the volume with."""
    roles: Annotated[tuple[RoleName, ...], AfterValidator(distinct)] = Field((), examples=[["controlplane"]])
    """The roles whose nodes get the volume. Each of those nodes must have the disk. Without this key, the volume is on
    the workers that have the disk, and on no control plane node."""

    def covers(self, role: Role) -> bool:
        """Return whether the nodes of a role get the volume if they have its disk."""
        return is_volume_of_role(self.roles, role.name, role.machine_type)


def is_volume_of_role(roles: Collection[str], role: str, machine_type: str) -> bool:
    """Return whether a volume with these ``roles`` is for the nodes of a role.

    The answer must not depend on the other nodes, or adding and removing a worker would format or unmount disks.
    """
    return role in roles if roles else machine_type == "worker"


@dataclass(frozen=True)
class SizedDisk:
    """A disk that the platform creates, identified by a size that is unique on its node."""

    size: int
    unit: Literal["GiB", "GB"] = "GiB"

    @property
    def identity(self) -> str:
        """The size, which is all that is known about the disk before it is created."""
        return f"{self.size} {self.unit}"


class SlottedDisk(Disk):
    """A VM's disk on a virtio SCSI controller. Talos reports no serial number for it, so only its slot selects it."""

    slot: int = Field(exclude=True)
    """The slot, which is the disk's logical unit number (LUN)."""


@dataclass(frozen=True)
class LocalVolume:
    """A volume on one node's disk."""

    name: str
    volume: Volume
    disk: Disk | SizedDisk

    @classmethod
    def filling(cls, disk: Disk | SizedDisk, size: int, name: str, filesystem: str) -> Self:
        """Return a volume that fills a disk of ``size`` GiB. Its minimum is in GB, to allow for the partition table."""
        return cls(name, Volume.model_construct(disk=name, min_size=f"{size}GB", filesystem=filesystem), disk)

    @property
    def mount_point(self) -> str:
        """The path where Talos mounts the volume."""
        return f"/var/mnt/{self.name}"
