"""Validation rules for images and their contents."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, did_you_mean
from talos_stacks.machinery.releases.compatibility import NEXT_TALOS, SUPPORT
from talos_stacks.machinery.releases.talos_features import lacks_official_installer
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.topology.extensions import ALIASES, EXTENSIONS
from talos_stacks.topology.image_source import OFFICIAL_INSTALLER
from talos_stacks.topology.overlays import OVERLAYS
from talos_stacks.topology.topology import DEFAULT_IMAGE, Topology


def check_images_declared(topology: Topology) -> Iterator[Finding]:
    """Require each node's image to be declared in ``images``."""
    for index, node in enumerate(topology.nodes):
        if node.image not in topology.images:
            hint = f"add it to images{did_you_mean(node.image, topology.images)}, or remove the key to use default"
            message = f"is the image of {node.name}, but is not declared"
            yield Finding.at(("nodes", index, "image"), node.image, message, hint)


def check_unused_images(topology: Topology) -> Iterator[Finding]:
    """Warn about an image that no node uses, which suggests a removed node or a wrong name."""
    used = {node.image for node in topology.nodes}
    for image in topology.images:
        if image not in used and image != DEFAULT_IMAGE:
            yield Finding.at(("images", image), NOTHING, "is not used by any node", "use it on a node, or remove it")


def check_image_source(topology: Topology) -> Iterator[Finding]:
    """Reject image contents next to a ``schematicId`` or an ``installer``, and a ``tag`` of another version."""
    for name, image in topology.images.items():
        if image.tag and parse_tag(image.tag) != (talos := topology.talos_in(image)):
            hint = f"set the tag of your installer for {talos}, or remove this key to use the tag {talos}"
            yield Finding.at(("images", name, "tag"), image.tag, f"is not a tag of Talos {talos}", hint)
        contents: dict[str, object] = {
            "extensions": image.extensions,
            "extraKernelArgs": image.extra_kernel_args,
            "overlay": image.overlay,
            "customization": image.customization.model_dump(exclude_defaults=True),
        }
        if image.installer:
            contents |= {"schematicId": image.schematic_id, "installerName": image.installer_name}
        source = "installer" if image.installer else "schematicId"
        for key in () if image.has_known_contents else filter(contents.get, contents):
            hint = f"remove {source} and list everything that the image must contain, or remove this key"
            yield Finding.at(("images", name, key), NOTHING, f"has no effect on an image with {source}", hint)


def check_official_installer(topology: Topology) -> Iterator[Finding]:
    """Reject ghcr.io/siderolabs/installer for a Talos version that is not published there."""
    for name, image in topology.images.items():
        talos = topology.talos_in(image)
        if image.installer == OFFICIAL_INSTALLER and lacks_official_installer(talos):
            hint = "remove this key to use the same plain Talos from the Image Factory"
            yield Finding.at(("images", name, "installer"), image.installer, f"does not have Talos {talos}", hint)


def check_kernel_arguments(topology: Topology) -> Iterator[Finding]:
    """Reject kernel arguments that override the image's platform, or the ethN interface naming of cloud images."""
    interface = topology.platform.default_interface
    platforms = (topology.platform.talos_platform, *topology.platform.kept_talos_platforms)
    for name, image in topology.images.items():
        for index, argument in enumerate(image.extra_kernel_args):
            loc, key = ("images", name, "extraKernelArgs", index), argument.removeprefix("-").partition("=")[0]
            if key == "talos.platform" and argument not in (f"{key}={platform}" for platform in platforms):
                message = f"conflicts with the image's platform {topology.platform.talos_platform}"
                yield Finding.at(loc, argument, message, "remove it")
            elif key == "net.ifnames" and interface and argument != "net.ifnames=0":
                message = f"renames the interfaces, but the machine config refers to {interface}"
                yield Finding.at(loc, argument, message, "remove it")


def check_extensions(topology: Topology) -> Iterator[Finding]:
    """Require official extensions for the image's Talos version. The Image Factory would fail only mid-update."""
    for image, settings in topology.images.items():
        talos = topology.talos_in(settings)
        if talos.contract not in SUPPORT:
            continue
        known = {name for name, since in EXTENSIONS.items() if since <= talos.minor}
        for name in settings.extensions:
            since = EXTENSIONS.get(ALIASES.get(name, name))
            if since is None:
                hint = f"check the name{did_you_mean(name, known)}, or upgrade talos-stacks if the extension is new"
                yield Finding.at(("images", image, "extensions"), name, "is not a known system extension", hint)
            elif since > talos.minor:
                hint = f"remove it, or use Talos v1.{since}.0 or later"
                yield Finding.at(("images", image, "extensions"), name, f"is not available for Talos {talos}", hint)


def check_untested_extensions(topology: Topology) -> Iterator[Finding]:
    """Warn about an unknown extension of an untested Talos version, which may have added it."""
    for image, settings in topology.images.items():
        if topology.talos_in(settings).contract != NEXT_TALOS:
            continue
        for name in settings.extensions:
            if ALIASES.get(name, name) not in EXTENSIONS:
                hint = f"check the name{did_you_mean(name, EXTENSIONS)}, unless Talos {NEXT_TALOS} has added it"
                yield Finding.at(("images", image, "extensions"), name, "is not a known system extension", hint)


def check_overlays(topology: Topology) -> Iterator[Finding]:
    """Warn about an overlay or board that is not official for this Talos version. A private factory may have it."""
    for image, settings in topology.images.items():
        talos, overlay, path = topology.talos_in(settings), settings.overlay, ("images", image, "overlay")
        if overlay is None or talos.contract not in (*SUPPORT, NEXT_TALOS):
            continue
        boards = OVERLAYS.get(overlay.image, {})
        since = boards.get(overlay.name)
        if not boards:
            hint = f"check the name{did_you_mean(overlay.image, OVERLAYS)}, unless your Image Factory provides it"
            yield Finding.at((*path, "image"), overlay.image, "is not a known overlay", hint)
        elif since is None:
            hint = f"check the name{did_you_mean(overlay.name, boards)}, unless your Image Factory provides it"
            yield Finding.at((*path, "name"), overlay.name, f"is not a known board of {overlay.image}", hint)
        elif since > talos.minor:
            hint = f"use Talos v1.{since}.0 or later"
            yield Finding.at((*path, "name"), overlay.name, f"is not available for Talos {talos}", hint)
