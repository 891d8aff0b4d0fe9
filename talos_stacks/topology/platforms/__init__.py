"""The platforms a cluster can run on. A new one is a module here and a line in this table."""

from talos_stacks.topology.platforms import bare_metal, openstack, proxmox, scaleway
from talos_stacks.topology.platforms.base import PlatformKind

PLATFORMS: dict[str, PlatformKind] = {
    platform.kind: platform
    for platform in (
        bare_metal.PLATFORM,
        openstack.PLATFORM,
        proxmox.PLATFORM,
        scaleway.PLATFORM,
    )
}
