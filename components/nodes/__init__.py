"""Machine provisioning, with one module per platform. Each implements ``base.PlatformModule``."""

from collections.abc import Callable, Mapping

from .base import PlatformModule


def _bare_metal() -> PlatformModule:
    from . import bare_metal

    return bare_metal


def _openstack() -> PlatformModule:
    from . import openstack

    return openstack


def _proxmox() -> PlatformModule:
    from . import proxmox

    return proxmox


def _scaleway() -> PlatformModule:
    from . import scaleway

    return scaleway


PLATFORMS: Mapping[str, Callable[[], PlatformModule]] = {
    "bare-metal": _bare_metal,
    "openstack": _openstack,
    "proxmox": _proxmox,
    "scaleway": _scaleway,
}
"""Maps ``platform.kind`` to a function that imports the platform's module. The platform SDKs are large, so a program
loads only the one it needs. No other code in this package branches on the platform."""
