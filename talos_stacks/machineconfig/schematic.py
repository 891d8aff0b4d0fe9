"""Compute Image Factory schematic IDs, installer references and disk image URLs without contacting the factory."""

import hashlib
import re
from dataclasses import dataclass
from functools import cached_property
from typing import Protocol, Self
from urllib.parse import urlsplit

from talos_stacks.core.trees import once_per_object
from talos_stacks.machinery.encode import with_sorted_keys
from talos_stacks.machinery.releases.versions import release_of
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.topology import Node, Topology, images
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.settings import Image, Overlay

ARCHITECTURE = "amd64"
_FACTORY_INSTALLER = re.compile(
    rf"(?P<host>[^/]+)/(?P<name>{images.INSTALLER_NAME})(?P<secure>-secureboot)?"
    rf"/(?P<id>{images.SCHEMATIC_ID})([:@].*)?"
)


class UnknownFormatError(ValueError):
    """The platform cannot import this disk image format."""


class Customization(Protocol):
    """The image settings that determine a schematic. ``topology.Image`` implements it."""

    @property
    def overlay(self) -> Overlay | None: ...
    @property
    def extensions(self) -> tuple[str, ...]: ...
    @property
    def extra_kernel_args(self) -> tuple[str, ...]: ...


@dataclass(frozen=True)
class Schematic:
    """An Image Factory schematic: system extensions, kernel arguments and an optional overlay.

    A schematic's ID is the SHA-256 of its canonical YAML, so it can be computed offline. Extensions are sorted by
    default, because their order affects only the ID. Kernel arguments keep their order, because the last one wins.
    """

    extensions: tuple[str, ...] = ()
    extra_kernel_args: tuple[str, ...] = ()
    overlay: Overlay | None = None
    customization: images.Customization | None = None
    existing_id: str | None = None
    """The ID of a schematic that the factory already has. Its contents are unknown, so it cannot be registered."""

    @classmethod
    def of(cls, image: Customization) -> Schematic:
        """Return the schematic for an image in the topology."""
        if not isinstance(image, Image):
            return cls(tuple(sorted(set(image.extensions))), tuple(image.extra_kernel_args), image.overlay)
        return _schematic_of(image)

    @property
    def yaml(self) -> str:
        """The canonical YAML, with empty sections omitted.

        Raises ValueError for a string with control characters, which do not belong on a kernel command line.
        """
        for text in (*self.extra_kernel_args, *self.extensions):
            if not text.isprintable():
                raise ValueError(f"{text!r} contains an unprintable character")
        arguments = {"extraKernelArgs": list(self.extra_kernel_args)} if self.extra_kernel_args else {}
        extensions = {"systemExtensions": {"officialExtensions": list(self.extensions)}} if self.extensions else {}
        overlay = {"overlay": with_sorted_keys(self.overlay.model_dump(exclude_defaults=True))} if self.overlay else {}
        rest = self.customization
        others = rest.model_dump(mode="json", by_alias=True, exclude_defaults=True) if rest else {}
        meta = {"meta": others.pop("meta")} if "meta" in others else {}
        return dump([{**overlay, "customization": {**arguments, **meta, **extensions, **others}}])

    @cached_property
    def id(self) -> str:
        """The schematic ID: 64 hexadecimal digits."""
        return self.existing_id or hashlib.sha256(self.yaml.encode()).hexdigest()


@once_per_object
def _schematic_of(image: Image) -> Schematic:
    customization = image.customization if image.customization.model_dump(exclude_defaults=True) else None
    return Schematic(image.extensions, image.extra_kernel_args, image.overlay, customization, image.schematic_id)


@dataclass(frozen=True)
class DiskImage:
    """An Image Factory disk image: its URL, the file name to store it under, and its content type."""

    url: str
    file_name: str
    content_type: str


def installer(
    factory: str, platform: str, schematic_id: str, talos_version: object, *, secure_boot: bool = False
) -> str:
    """Return the installer image that preserves a node's platform, schematic and boot mode.

    On a cloud node, the generic ``metal`` installer would drop the platform's addressing at the next upgrade. On a
    Secure Boot node, an installer without ``-secureboot`` would leave no boot loader. ``factory`` is a URL or a host,
    and ``platform`` is Talos's name for the platform.
    """
    return f"{_host(factory)}/{platform}-installer{_suffix(secure_boot)}/{schematic_id}:{talos_version}"


def installer_of(image: Image, factory: str, platform: str, talos_version: object) -> str:
    talos_version = image.tag or talos_version
    if image.installer:
        return f"{image.installer}:{talos_version}"
    schematic_id = Schematic.of(image).id
    if image.installer_name:
        return f"{_host(factory)}/{image.installer_name}{_suffix(image.secure_boot)}/{schematic_id}:{talos_version}"
    return installer(factory, platform, schematic_id, talos_version, secure_boot=image.secure_boot)


def installed_release(topology: Topology, node: Node) -> str:
    """Return the Talos release that a node must report: its version, or the prerelease in its image's tag."""
    return release_of(topology.image_of(node).tag or str(topology.talos_of(node)))


def installed_schematic(image: Image) -> str:
    """Return the schematic ID that a node with this image must report. It is empty if any ID will do."""
    return "" if image.installer else Schematic.of(image).id


@dataclass(frozen=True)
class FactoryInstaller:
    """The parts of the name of an Image Factory installer."""

    host: str
    name: str
    """Such as ``metal-installer``, without the suffix for Secure Boot."""
    secure_boot: bool
    schematic_id: str

    @classmethod
    def parse(cls, image: str) -> Self | None:
        """Parse an image reference. Return None if it does not have the Image Factory's form."""
        match = _FACTORY_INSTALLER.fullmatch(image)
        return cls(match["host"], match["name"], bool(match["secure"]), match["id"]) if match else None


def disk_image(
    factory: str,
    platform: str,
    schematic_id: str,
    talos_version: object,
    *,
    image_format: str = "qcow2",
    architecture: str = ARCHITECTURE,
    secure_boot: bool = False,
) -> DiskImage:
    """Return a schematic's disk image. ``platform`` is Talos's name for the platform.

    Raises UnknownFormatError if the platform cannot import the format.
    """
    kinds = (kind for kind in PLATFORMS.values() if kind.settings.image_platform == platform)
    formats = {name: content_type for kind in kinds for name, content_type in kind.image_formats.items()}
    if image_format not in formats:
        raise UnknownFormatError(
            f"platform {platform} cannot import the disk image format {image_format};"
            f" use {' or '.join(formats) or 'another platform'}"
        )
    name = f"{_image_name(platform, architecture, secure_boot=secure_boot)}.{image_format}"
    return DiskImage(
        url=_image_url(factory, schematic_id, talos_version, name),
        file_name=f"talos-{talos_version}-{schematic_id[:8]}-{name}",
        content_type=formats[image_format],
    )


@dataclass(frozen=True)
class BootImage:
    """An image of a topology, for machines that something else creates."""

    schematic_id: str
    talos_platform: str
    url_without_format: str

    @classmethod
    def of(cls, topology: Topology, image: Image) -> Self:
        schematic_id, platform = Schematic.of(image).id, topology.platform.talos_platform
        name = _image_name(platform, image.architecture or topology.architecture, secure_boot=image.secure_boot)
        release = release_of(image.tag or str(topology.talos_in(image)))
        return cls(schematic_id, platform, _image_url(topology.image_factory, schematic_id, release, name))


def _image_name(platform: str, architecture: str, *, secure_boot: bool) -> str:
    return f"{platform}-{architecture}{_suffix(secure_boot)}"


def _image_url(factory: str, schematic_id: str, talos_version: object, name: str) -> str:
    base = factory.rstrip("/") if "://" in factory else f"https://{factory}"
    return f"{base}/image/{schematic_id}/{talos_version}/{name}"


def _suffix(secure_boot: bool) -> str:
    return "-secureboot" if secure_boot else ""


def _host(factory: str) -> str:
    return urlsplit(factory).netloc if "://" in factory else factory
