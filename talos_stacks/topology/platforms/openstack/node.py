"""An OpenStack node: a server with its port and volumes."""

from typing import Annotated, Literal

from pydantic import Field

from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.node import Node
from talos_stacks.topology.types import Flag, Integer, OpenStackId, Text
from talos_stacks.topology.volume import VolumeName

MIN_DISK_GIB = 10
"""The smallest system disk that Talos supports."""


class BootVolume(Model):
    """A boot volume, for flavors that have no disk or whose disk is lost with the host."""

    size: Annotated[Integer, Field(ge=MIN_DISK_GIB)] = Field(examples=[40])
    """The volume size in GiB. Talos needs at least 10."""
    type: Text | None = None
    """The volume type. Defaults to the cloud's default type."""


class DataVolume(Model):
    """A data volume with a filesystem, mounted at /var/mnt/<name>. Talos identifies it by its size."""

    size: Annotated[Integer, Field(ge=1)] = Field(examples=[100])
    """The volume size in GiB, which must differ from the node's other volumes. It can be increased later."""
    type: Text | None = None
    """The volume type. Defaults to the cloud's default type."""
    availability_zone: Text | None = None
    """The volume's availability zone, for clouds that do not attach volumes across zones."""
    filesystem: Literal["xfs", "ext4"] = "xfs"
    """The filesystem to format the volume with."""
    adopt: Annotated[OpenStackId | None, Exclusive("volume")] = None
    """The ID of an existing volume to import into the stack, with its data. Remove this key after the import."""
    retire: Flag = False
    """Delete the volume with its data. Remove the entry after that update."""


class OpenStackNode(Node):
    """An OpenStack server."""

    flavor: Text = Field(examples=["m1.large"])
    """The flavor name. Talos needs 2 vCPUs and 2 GiB of memory on a control plane node, and 1 GiB on a worker."""
    availability_zone: Text | None = None
    """The server's availability zone. Defaults to `platform.availabilityZone`."""
    boot_volume: BootVolume | None = None
    """The volume that the server boots from. Defaults to `platform.bootVolume`."""
    volumes: dict[VolumeName, DataVolume] = Field(default_factory=dict)
    """The node's data volumes by name. They are kept when the server is replaced."""
    adopt: Annotated[OpenStackId | None, Exclusive("server")] = None
    """The ID of an existing server to import into the stack unchanged; requires `port`. Remove this key after the
    import."""
    port: Annotated[OpenStackId | None, Exclusive("port")] = None
    """The ID of an existing port with the node's address, such as a previous server's. By default, one is created."""

    @property
    def kept_volumes(self) -> dict[str, DataVolume]:
        """The volumes that are not retired."""
        return {name: volume for name, volume in self.volumes.items() if not volume.retire}

    @property
    def is_vm(self) -> bool:
        """Always true on this platform."""
        return True

    @property
    def is_imported(self) -> bool:
        """Whether the node has `adopt`."""
        return self.adopt is not None

    @property
    def interfaces(self) -> tuple[str, ...]:
        """Only eth0, because a server has one port."""
        return ("eth0",)

    @property
    def system_disk_size(self) -> int | None:
        """The boot volume size, if the node sets its own."""
        return self.boot_volume.size if self.boot_volume else None
