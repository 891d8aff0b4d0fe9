"""The supported platforms. To add one, create a package here and list it in ``PLATFORMS``."""

from talos_stacks.topology.platforms import bare_metal, openstack, proxmox, scaleway
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of
from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.talos_platforms import METAL
from talos_stacks.topology.topology import Topology

PLATFORMS: dict[str, PlatformKind] = {
    platform.kind: platform
    for platform in (bare_metal.PLATFORM, openstack.PLATFORM, proxmox.PLATFORM, scaleway.PLATFORM)
}
PROVIDERS = {kind: platform.provider for kind, platform in PLATFORMS.items() if platform.provider}
"""The Pulumi provider of each platform that creates machines."""


def validation_mode(topology: Topology) -> str:
    """Return the mode in which Talos validates the nodes' configs."""
    settings = topology.platform
    if settings.kind == bare_metal.PLATFORM.kind and settings.talos_platform != METAL:
        return "cloud"
    return PLATFORMS[settings.kind].mode


def platform_secrets(topology: Topology) -> tuple[str, ...]:
    """Return the names of the stack secrets for the platform's API and for the nodes' BMCs."""
    bmcs = filter(None, map(bmc_of, (*topology.nodes, *topology.retiring)))
    of_bmcs = dict.fromkeys(name for bmc in bmcs for name in (bmc.username_secret, bmc.password_secret))
    return (*PLATFORMS[topology.platform.kind].secrets, *of_bmcs)
