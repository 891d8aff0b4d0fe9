"""A Scaleway node: an Instance with its private address and volumes."""

from typing import Annotated, Literal

from pydantic import Field

from talos_stacks.findings import Path
from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.node import Node
from talos_stacks.topology.pasted_text import AsciiName
from talos_stacks.topology.types import Integer, matching, typed
from talos_stacks.topology.volume import VolumeName

_ID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_ID_HINT = "use the ID that `scw ... list` shows, without a zone or region prefix"

Id = Annotated[str, *typed(matching(_ID, "a Scaleway ID", _ID_HINT), "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", _ID)]


class RootVolume(Model):
    """The volume that an Instance boots from."""

    size: Annotated[Integer, Field(ge=10)] = Field(examples=[20])
    """The volume size in GB. Talos needs at least 10."""
    type: Literal["sbs_volume", "l_ssd"] = "sbs_volume"
    """The storage type: sbs_volume (block storage), or l_ssd for an adopted Instance that boots from a local disk."""


class BlockVolume(Model):
    """A block storage volume. Talos identifies it by its size."""

    size: Annotated[Integer, Field(ge=5)] = Field(examples=[100])
    """The volume size in GB, which must differ from the node's other block volumes. It can only grow."""
    iops: Literal[5000, 15000] = 5000
    """The volume's I/O operations per second."""
    adopt: Annotated[Id | None, Exclusive("volume")] = None
    """The ID of an existing volume to import into the stack, with its data. Remove this key after the import."""


class FilesystemVolume(BlockVolume):
    """A block storage volume with a filesystem, mounted at /var/mnt/<name>."""

    filesystem: Literal["xfs", "ext4"] = "xfs"
    """The filesystem to format the volume with."""


class Instance(Model):
    """The IDs of an existing Instance and of the resources that belong only to it."""

    id: Annotated[Id, Exclusive("Instance")]
    """The Instance ID, from `scw instance server list`."""
    private_nic: Annotated[Id, Exclusive("private NIC")]
    """The ID of the Instance's private NIC, from `scw instance private-nic list`."""
    address: Annotated[Id, Exclusive("reserved address")]
    """The ID of the Instance's reserved private address, from `scw ipam ip list`."""


class ScalewayNode(Node):
    """A Scaleway Instance without a public address."""

    type: AsciiName = Field(examples=["PRO2-XXS"])
    """The Instance type. Talos needs 2 vCPUs and 2 GB of memory on a control plane node, and 1 GB on a worker."""
    root_volume: RootVolume | None = None
    """The volume that the Instance boots from. Defaults to `platform.rootVolume`."""
    ephemeral: BlockVolume | None = None
    """A separate volume for /var, which holds images, logs, emptyDir volumes and etcd data. By default, /var is on the
    root volume."""
    volumes: dict[VolumeName, FilesystemVolume] = Field(default_factory=dict)
    """The node's data volumes by name. They are kept when the Instance is replaced, and deleted with their node."""

    adopt: Instance | None = None
    """An existing Instance to import into the stack unchanged. Remove this key after the import."""

    @property
    def is_vm(self) -> bool:
        """Always true on this platform."""
        return True

    @property
    def is_imported(self) -> bool:
        """Whether the node has `adopt`."""
        return self.adopt is not None

    @property
    def system_disk_size(self) -> int | None:
        """The root volume size, if the node sets its own."""
        return self.root_volume.size if self.root_volume else None


def volume_entries(node: ScalewayNode) -> list[tuple[str, Path, BlockVolume]]:
    """Return the name at Scaleway, the key path and the settings of each volume besides the root volume."""
    ephemeral: list[tuple[Path, BlockVolume]] = [(("ephemeral",), node.ephemeral)] if node.ephemeral else []
    volumes = [*ephemeral, *((("volumes", name), volume) for name, volume in node.volumes.items())]
    return [(f"{node.name}-{key_path[-1]}", key_path, volume) for key_path, volume in volumes]
