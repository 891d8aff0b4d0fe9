"""Decide which container images exist: Image Factory installers, official Talos installers and all others."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field

from talos_stacks.machinery.releases.compatibility import NEXT_TALOS, OLDEST_TALOS, SUPPORT
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.simulator.image_factory.images import PLATFORMS
from talos_stacks.simulator.image_factory.schematic import canonicalize, schematic_id

SERVED = tuple((1, minor) for minor in range(SUPPORT[OLDEST_TALOS].upgrade_from.minor, NEXT_TALOS.minor + 1))
"""The Talos minor versions that are served: the supported ones, those that can be upgraded to them, and the next."""
VERSION = re.compile(r"v?(\d+)\.(\d+)\.(\d+)(-(?:alpha|beta|rc)\.\d+)?")
_LAST_OFFICIAL = (1, 13)  # later versions publish installers only through the Image Factory
_OFFICIAL = re.compile(r"[^/]+/siderolabs/installer")
_FACTORY = re.compile(
    r"[^/]+/(?:.+/)?(?:(?P<platform>[a-zA-Z-]+)-)??installer(?:-secureboot)?/(?P<schematic>[0-9a-f]{64})"
)
_KUBERNETES = re.compile(r"ghcr\.io/siderolabs/kubelet|registry\.k8s\.io/kube-[a-z-]+")
_UNRELEASED_PATCH = 90  # far beyond the patch releases of any minor version


def _is_released(tag: str) -> bool:
    release = VERSION.match(tag)
    return release is not None and int(release[3]) < _UNRELEASED_PATCH


def served_minor_version(text: str) -> tuple[int, int] | None:
    """Return the minor version of a Talos release that the factory serves, or None for any other text."""
    match = VERSION.fullmatch(text)
    version = (int(match[1]), int(match[2])) if match else None
    return version if version in SERVED else None


def _default_schematics() -> dict[str, str]:
    text = canonicalize("")
    return {schematic_id(text): text}


@dataclass
class Registry:
    """The registry that machines pull from.

    Official Kubernetes images exist for patch versions below 90. Images other than those and the Talos installers
    exist with any tag.
    """

    schematics: dict[str, str] = field(default_factory=_default_schematics)
    """The canonical YAML of the uploaded schematics, by id."""
    complete: bool = True
    """False in a lab without an Image Factory, where every schematic is assumed to exist."""
    was_uploaded_before: Callable[[str], bool] = lambda _: False
    """Return whether a schematic is assumed to be in the real factory, although the lab does not know its content."""

    def has_schematic(self, schematic: str) -> bool:
        """Return whether the factory has a schematic."""
        return schematic in self.schematics or self.was_uploaded_before(schematic)

    def pull_error(self, image: str) -> str:
        """Return the error for pulling an image, or "" if it exists."""
        reference = ImageRef.parse(image)
        name, tag = reference.repository, reference.tag
        if not name or not tag:
            return "" if reference.digest else f"{image}: not found"
        if factory := _FACTORY.fullmatch(name):
            return self._missing_installer(image, factory["platform"], factory["schematic"], tag)
        if _OFFICIAL.fullmatch(name):
            version = served_minor_version(tag)
            return "" if version and version <= _LAST_OFFICIAL else f"{image}: not found"
        if _KUBERNETES.fullmatch(name):
            return "" if _is_released(tag) else f"{image}: not found"
        return ""

    def _missing_installer(self, image: str, platform: str | None, schematic: str, tag: str) -> str:
        known = not self.complete or self.has_schematic(schematic)
        exists = (
            known and served_minor_version(tag) and _is_released(tag) and (platform is None or platform in PLATFORMS)
        )
        return "" if exists else f"{image}: not found"
