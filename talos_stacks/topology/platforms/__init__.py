"""The supported platforms. To add one, create a package here and list it in ``PLATFORMS``."""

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
PROVIDERS = {kind: platform.provider for kind, platform in PLATFORMS.items() if platform.provider}
"""The Pulumi provider of each platform that creates machines."""
