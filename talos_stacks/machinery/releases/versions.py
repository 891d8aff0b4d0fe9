"""Comparable version numbers, and the image references that name them."""

import re
from dataclasses import dataclass
from typing import override

type Release = tuple[int, int, int]
"""A Talos release as the port of its library compares it."""

KUBELET_VARIANTS = ("-fat", "-slim")
"""Suffixes of kubelet image variants, which run the same version."""
_CONTRACT = re.compile(r"v(0|[1-9][0-9]{0,3})\.(0|[1-9][0-9]{0,3})")
_VERSION = re.compile(r"v(0|[1-9][0-9]{0,3})\.(0|[1-9][0-9]{0,3})\.(0|[1-9][0-9]{0,5})")
_TAG = re.compile(rf"v?{_VERSION.pattern.removeprefix('v')}(?:[-+_.][\w.+-]*)?")
_RELEASE = re.compile(r"v?([0-9]+\.[0-9]+\.[0-9]+(?:-(?:alpha|beta|rc)\.[0-9]+)?)")


@dataclass(frozen=True, order=True)
class Contract:
    """A minor version such as ``v1.13``, also used as the Talos machine config contract of a cluster."""

    major: int
    minor: int

    @override
    def __str__(self) -> str:
        """Return ``v1.13``."""
        return f"v{self.major}.{self.minor}"

    def after(self, minor: int) -> bool:
        """Return whether this version is newer than ``v1.<minor>``."""
        return self > Contract(1, minor)


@dataclass(frozen=True, order=True)
class Version:
    """A released version, ``v1.13.9``."""

    major: int
    minor: int
    patch: int

    @override
    def __str__(self) -> str:
        """Return ``v1.13.9``."""
        return f"v{self.major}.{self.minor}.{self.patch}"

    @property
    def contract(self) -> Contract:
        """The minor version this release belongs to."""
        return Contract(self.major, self.minor)


def read_version(raw: object) -> Version | None:
    """Parse ``v1.13.9``, and return None for anything else. A node's or an image's tag needs `parse_tag`."""
    match = _VERSION.fullmatch(raw) if isinstance(raw, str) else None
    return Version(*map(int, match.groups())) if match else None


def parse_tag(tag: str) -> Version | None:
    """Return the release in a tag such as ``v1.35.5-slim`` or ``3.6.4-0``, or None if it names none."""
    match = _TAG.fullmatch(tag)
    return Version(*map(int, match.groups())) if match else None


def release_of(tag: str) -> str:
    """Return the Talos release in a tag: its version and prerelease, but not the suffix of a custom build."""
    match = _RELEASE.match(tag) if _TAG.fullmatch(tag) else None
    return f"v{match[1]}" if match else tag


@dataclass(frozen=True)
class ImageRef:
    """A container image reference, ``host:5000/path/name:tag@sha256:digest``. A part that it lacks is empty."""

    repository: str
    """Everything before the tag and the digest, including the registry."""
    tag: str
    digest: str

    @classmethod
    def parse(cls, image: str) -> ImageRef:
        """Split a reference into its parts, without validating them."""
        tagged, _, digest = image.partition("@")
        repository, colon, tag = tagged.rpartition(":")
        return cls(repository, tag, digest) if colon and "/" not in tag else cls(tagged, "", digest)

    @property
    def registry(self) -> str:
        """The registry's host and port. A reference without them is on Docker Hub."""
        host, slash, _ = self.repository.partition("/")
        return host if slash and (host == "localhost" or "." in host or ":" in host) else "docker.io"

    @property
    def name(self) -> str:
        return self.repository.rpartition("/")[2]


def image_version(image: str) -> Version | None:
    """Return the release that an image's tag names, or None."""
    return parse_tag(ImageRef.parse(image).tag)


def read_contract(raw: object) -> Contract | None:
    """Parse ``v1.13``. Return None for anything else."""
    match = _CONTRACT.fullmatch(raw) if isinstance(raw, str) else None
    return Contract(*map(int, match.groups())) if match else None
