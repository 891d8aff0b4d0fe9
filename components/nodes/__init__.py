"""The platforms. Each module has the same two classes, ``Platform`` and ``Node``, and one table of its environment."""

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
"""The only switch between platforms: ``platform.kind`` of the stack file to its module, which is imported when it is
asked for: the SDK of a platform is large, and no other platform needs it."""
