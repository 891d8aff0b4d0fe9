"""Scaleway: an Instance, its address in the private network, and the volumes of its own."""

from typing import Annotated, Literal

from pydantic import Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.node import Node
from talos_stacks.topology.types import Text, Whole, matching, typed
from talos_stacks.topology.volume import VolumeName

_ID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_ID_CURE = "write it as `scw ... list` shows it, without the zone or region"

Id = Annotated[str, *typed(matching(_ID, "an id of Scaleway", _ID_CURE), "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", _ID)]


class RootVolume(Model):
    """The volume that an Instance boots from."""

    size: Annotated[Whole, Field(ge=10)] = Field(examples=[20])
    """Its size in GB; Talos needs 10."""
    type: Literal["sbs_volume", "l_ssd"] = "sbs_volume"
    """Block storage, or the disk of its host, which some types of Instances have."""


class BlockVolume(Model):
    """A volume of block storage. Talos tells it from the others by its size."""

    size: Annotated[Whole, Field(ge=5)] = Field(examples=[100])
    """Its size in GB."""
    iops: Literal[5000, 15000] = 5000
    """How many operations a second it takes."""
    adopt: Id | None = None
    """The volume that is there already, with what is on it: the stack takes it over. Take this out afterwards."""


class FilesystemVolume(BlockVolume):
    """A volume with a filesystem, mounted at /var/mnt/<name>. It can grow."""

    filesystem: Literal["xfs", "ext4"] = "xfs"
    """The filesystem."""


class Instance(Model):
    """An Instance that is there already, with what belongs to it alone."""

    id: Id
    """The Instance (`scw instance server list`)."""
    private_nic: Id
    """Its network card in the private network (`scw instance private-nic list`)."""
    address: Id
    """The address that is reserved for it there (`scw ipam ip list`)."""


class ScalewayNode(Node):
    """An Instance without a public address."""

    type: Text = Field(examples=["PRO2-XXS"])
    """The type of the Instance; Talos needs 2 processors and 2 GB on a control plane, 1 GB on a worker."""
    root_volume: RootVolume | None = None
    """The volume it boots from, where it is not platform.rootVolume."""
    ephemeral: BlockVolume | None = None
    """A volume for /var: images, logs and emptyDir, on a control plane etcd. On the root volume when left out."""
    volumes: dict[VolumeName, FilesystemVolume] = Field(default_factory=dict)
    """The volumes of a worker by name. They are deleted with its entry, and kept when the Instance is replaced."""

    adopt: Instance | None = None
    """The Instance that is there already: the stack takes it over as it is. Take this out afterwards."""

    @property
    def system_disk_size(self) -> int | None:
        """Known where a volume is said here."""
        return self.root_volume.size if self.root_volume else None
