"""Images and what is built into them."""

from collections.abc import Iterator

from talos_stacks.compatibility import SUPPORT
from talos_stacks.findings import NOTHING, Finding, near
from talos_stacks.topology.extensions import EXTENSIONS
from talos_stacks.topology.overlays import OVERLAYS
from talos_stacks.topology.topology import DEFAULT_IMAGE, Topology


def images_are_declared(topology: Topology) -> Iterator[Finding]:
    """A node's image is one of ``images``."""
    for index, node in enumerate(topology.nodes):
        if node.image not in topology.images:
            cure = f"declare it in images{near(node.image, topology.images)}, or leave it out for default"
            yield Finding.at(("nodes", index, "image"), node.image, f"of {node.name} is not a declared image", cure)


def images_are_used(topology: Topology) -> Iterator[Finding]:
    """An image that no node has is one whose node was renamed or removed, or names another one."""
    used = {node.image for node in topology.nodes}
    for image in topology.images:
        if image not in used and image != DEFAULT_IMAGE:
            yield Finding.at(
                ("images", image), NOTHING, "is an image that no node uses", "use it in a node or take it out"
            )


def kernel_arguments_leave_the_platform_alone(topology: Topology) -> Iterator[Finding]:
    """Boot images say themselves what they are for and, for clouds, that the kernel counts interfaces: eth0, eth1."""
    own = topology.platform.default_interface
    for name, image in topology.images.items():
        for index, argument in enumerate(image.extra_kernel_args):
            loc, key = ("images", name, "extraKernelArgs", index), argument.removeprefix("-").partition("=")[0]
            if key == "talos.platform" and argument != f"{key}={topology.platform.image_platform}":
                message = f"contradicts the image's platform, which is {topology.platform.image_platform}"
                yield Finding.at(loc, argument, message, "take it out")
            elif key == "net.ifnames" and own and argument != "net.ifnames=0":
                message = f"gives interfaces other names than {own}, by which the machine configuration calls them"
                yield Finding.at(loc, argument, message, "take it out")


def extensions_exist(topology: Topology) -> Iterator[Finding]:
    """An extension is one that Sidero Labs publishes for this Talos: the factory would say so only in the run."""
    for image, settings in topology.images.items():
        talos = topology.talos_in(settings)
        if talos.contract not in SUPPORT:
            continue
        known = {name for name, since in EXTENSIONS.items() if since <= talos.minor}
        for name in settings.extensions:
            since = EXTENSIONS.get(name)
            if since is None:
                cure = f"correct it{near(name, known)}, or add a new one to talos_stacks/topology/extensions.py"
                yield Finding.at(("images", image, "extensions"), name, "is not a known system extension", cure)
            elif since > talos.minor:
                cure = f"leave it out or run Talos v1.{since}.0 or newer"
                yield Finding.at(("images", image, "extensions"), name, f"is not made for Talos {talos}", cure)


def overlays_exist(topology: Topology) -> Iterator[Finding]:
    """An overlay is one that Sidero Labs publishes, and has the board for this Talos; an own factory has others."""
    for image, settings in topology.images.items():
        talos, overlay, place = topology.talos_in(settings), settings.overlay, ("images", image, "overlay")
        if overlay is None or talos.contract not in SUPPORT:
            continue
        boards = OVERLAYS.get(overlay.image, {})
        since = boards.get(overlay.name)
        if not boards:
            cure = f"correct it{near(overlay.image, OVERLAYS)}, unless your Image Factory has it"
            yield Finding.at((*place, "image"), overlay.image, "is not a known overlay", cure)
        elif since is None:
            cure = f"correct it{near(overlay.name, boards)}, unless your Image Factory has it"
            yield Finding.at((*place, "name"), overlay.name, f"is not a known board of {overlay.image}", cure)
        elif since > talos.minor:
            cure = f"run Talos v1.{since}.0 or newer"
            yield Finding.at((*place, "name"), overlay.name, f"is not made for Talos {talos}", cure)
