"""A bare-metal node: an existing machine that waits in maintenance mode at its own address, or has a BMC."""

from pydantic import Field, ValidationInfo, field_validator

from talos_stacks.findings import did_you_mean
from talos_stacks.topology.disk import Disk, DiskValue
from talos_stacks.topology.link import Link
from talos_stacks.topology.model import reject, skip
from talos_stacks.topology.node import Node
from talos_stacks.topology.platforms.bare_metal.bmc import Bmc
from talos_stacks.topology.types import Name

EXAMPLE_DISK = {"busPath": "/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0"}


class BareMetalNode(Node):
    """A bare-metal node."""

    link: Link | None = None
    """The node's primary link. Defaults to `platform.link`."""
    disks: dict[Name, Disk] = Field(default_factory=dict)
    """The node's disks, under names of your choice, for use in `installDisk`, volumes and templates."""
    install_disk: DiskValue | None = Field(default=None, examples=[EXAMPLE_DISK])
    """The disk that Talos erases and installs to: a name from `disks`, a path under /dev/disk, or a disk selector.
    Required unless the machine boots the disk image of a `platform.talosPlatform`."""
    bmc: Bmc | None = None
    """The server's Redfish BMC. With it, `up` boots a new node from the ISO itself."""

    @property
    def has_tpm(self) -> bool:
        """Always true: the machine is not queried, and most have a TPM."""
        return True

    @property
    def selected_disk(self) -> Disk | None:
        """The install disk, or None if the boot image is the system disk."""
        return self.install_disk

    @property
    def declared_disks(self) -> dict[tuple[str, ...], Disk]:
        """The named disks, and the install disk if it is none of them."""
        named: dict[tuple[str, ...], Disk] = {("disks", name): disk for name, disk in self.disks.items()}
        if self.install_disk is None or self.install_disk in named.values():
            return named
        return {("installDisk",): self.install_disk, **named}

    @property
    def other_disks(self) -> tuple[Disk, ...]:
        """The named disks other than the install disk."""
        return tuple(disk for disk in self.disks.values() if disk != self.install_disk)

    @field_validator("install_disk", mode="before")
    @classmethod
    def _resolve_disk_name(cls, raw: object, info: ValidationInfo) -> object:
        if raw is None:
            reject("is empty", "select a disk, or run `talos-stacks discover --write` in a terminal", hidden=True)
        if not isinstance(raw, str) or raw.startswith("/"):
            return raw
        if "disks" not in info.data:
            skip()
        disks = info.data["disks"]
        if raw not in disks:
            hint = f"add it to disks{did_you_mean(raw, disks)}, or use a disk selector"
            reject("is not in this node's disks", hint, also=("disks", raw))
        return disks[raw]


def bmc_of(node: Node) -> Bmc | None:
    """Return the BMC of a node on any platform."""
    return node.bmc if isinstance(node, BareMetalNode) else None
