"""OpenStack: a server, the port it is reached at, and the volumes of its own."""

from typing import Annotated, Literal

from pydantic import Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.node import Node
from talos_stacks.topology.types import OpenStackId, Text, Whole
from talos_stacks.topology.volume import VolumeName


class BootVolume(Model):
    """A volume that a server boots from, where its flavor has no disk, or one that ends with its host."""

    size: Annotated[Whole, Field(ge=10)] = Field(examples=[40])
    """Its size in GiB; Talos needs 10."""
    type: Text | None = None
    """The volume type; the cloud's default when left out."""


class DataVolume(Model):
    """A volume with a filesystem, mounted at /var/mnt/<name>. Talos tells it from the others by its size."""

    size: Annotated[Whole, Field(ge=1)] = Field(examples=[100])
    """Its size in GiB; it can grow."""
    type: Text | None = None
    """The volume type; the cloud's default when left out."""
    availability_zone: Text | None = None
    """The availability zone of volumes, where the cloud has some and attaches none across them."""
    filesystem: Literal["xfs", "ext4"] = "xfs"
    """The filesystem."""
    adopt: OpenStackId | None = None
    """The volume that is there already, with what is on it: the stack takes it over. Take this out afterwards."""


class OpenStackNode(Node):
    """A server."""

    flavor: Text = Field(examples=["m1.large"])
    """The name of its flavor; Talos needs 2 processors and 2 GiB on a control plane, 1 GiB on a worker."""
    availability_zone: Text | None = None
    """The availability zone it is in, where it is not platform.availabilityZone."""
    boot_volume: BootVolume | None = None
    """The volume it boots from, where it is not platform.bootVolume."""
    volumes: dict[VolumeName, DataVolume] = Field(default_factory=dict)
    """The volumes of a worker by name. They are deleted with its entry, and kept when the server is replaced."""
    adopt: OpenStackId | None = None
    """The server that is there already, on its port: the stack takes it over as it is. Take this out afterwards."""
    port: OpenStackId | None = None
    """A port that exists, with this address, such as that of a server before. One is made when left out."""

    @property
    def interfaces(self) -> tuple[str, ...]:
        """A server has one port."""
        return ("eth0",)

    @property
    def system_disk_size(self) -> int | None:
        """Known where a volume is said here."""
        return self.boot_volume.size if self.boot_volume else None
