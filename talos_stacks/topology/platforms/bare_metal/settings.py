"""The platform settings for bare metal."""

from collections.abc import Mapping
from typing import Literal

from pydantic import Field

from talos_stacks.topology.link import Link
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.platforms.bare_metal.node import BareMetalNode
from talos_stacks.topology.talos_platforms import METAL, TalosPlatform
from talos_stacks.topology.volume import LocalVolume, Volume, VolumeName


class BareMetalSettings(Platform):
    """Existing machines. No platform API is used and no infrastructure is created."""

    kind: Literal["bare-metal"]
    """Use existing machines that are booted into Talos maintenance mode."""
    talos_platform_given: TalosPlatform = Field(default=METAL, alias="talosPlatform")
    """Talos's name for the platform of the machines, which selects the boot image and the installer. With any other
    than metal, the boot image is the system disk, and the platform or DHCP configures the primary link."""
    link: Link | None = None
    """The primary link of all nodes, if it is a bond or a VLAN. A node can override it."""
    volumes: dict[VolumeName, Volume] = Field(default_factory=dict)
    """Local volumes by name. Each is mounted at /var/mnt/<name> and visible to the kubelet."""

    @property
    def talos_platform(self) -> str:
        """The value of ``talosPlatform``."""
        return self.talos_platform_given

    @property
    def leases(self) -> bool:
        """Whether the platform gives the nodes their addresses, so that no config may make them static."""
        return self.talos_platform != METAL

    @property
    def gives_ipv6(self) -> bool:
        """Always true: a platform's metadata can configure IPv6 next to DHCP."""
        return True

    def link_of(self, node: Node) -> Link | None:
        """Return the node's own link, or else the platform's."""
        return (node.link if isinstance(node, BareMetalNode) else None) or self.link

    def common_volume_names(self) -> tuple[str, ...]:
        """Return the names in `platform.volumes`."""
        return tuple(self.volumes)

    def volumes_of(self, node: Node) -> Mapping[str, LocalVolume]:
        """Return the volumes that cover the node's role, and whose disks it has."""
        disks = node.disks if isinstance(node, BareMetalNode) else {}
        return {
            name: LocalVolume(name, volume, disks[volume.disk])
            for name, volume in self.volumes.items()
            if volume.covers(node.known_role) and volume.disk in disks
        }
