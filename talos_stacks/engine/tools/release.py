"""Describe the files that a project publishes with a GitHub release, and read their checksums."""

import platform
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

GITHUB = "https://github.com"
PLATFORMS = ("linux-amd64", "linux-arm64", "darwin-amd64", "darwin-arm64")
"""The platforms that have downloads, as Go names them."""
PINNED_CHECKSUMS = "SHA256SUMS"
"""The file that pins the archives of a tool, or of the plugins. ``python -m tools.release.checksums`` writes it."""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Release:
    """The layout of a project's releases. File names have a ``{version}`` field."""

    repository: str
    archive_name: str
    """The name of an archive. Its ``{platform}`` field takes a value of ``suffixes``."""
    suffixes: tuple[str, str, str, str]
    """The end of the archive's name for each of PLATFORMS."""
    checksums_name: str
    """The name of the file with the SHA-256 of each archive."""
    programs: tuple[str, ...]
    """Patterns for the files to keep from the archive's top folder."""

    def archives(self, version: str) -> Mapping[str, str]:
        """Return the name of the archive for each platform."""
        names = (self.archive_name.format(version=version, platform=suffix) for suffix in self.suffixes)
        return dict(zip(PLATFORMS, names, strict=True))

    def url(self, host: str, version: str, name: str) -> str:
        """Return the URL of one of the release's files."""
        return asset_url(host, self.repository, version, name.format(version=version))

    def page(self, version: str) -> str:
        """Return the URL of the page from which users can install the release themselves."""
        return f"{GITHUB}/{self.repository}/releases/tag/v{version}"


def current_platform() -> str:
    """Return this machine's platform in the form of PLATFORMS."""
    machine = platform.machine().lower()
    return f"{platform.system().lower()}-{_ARCHITECTURES.get(machine, machine)}"


def parse_checksums(text: str) -> dict[str, str]:
    """Return the SHA-256 of each file in the output of ``sha256sum``."""
    return {name: digest.lower() for digest, name in re.findall(r"^([0-9a-fA-F]{64}) [ *](\S+)\r?$", text, re.M)}


def format_checksums(checksums: Mapping[str, str]) -> str:
    """Return the SHA-256 of each file as ``sha256sum`` prints it."""
    return "".join(f"{checksum}  {name}\n" for name, checksum in checksums.items())


def read_pins(folder: Path) -> dict[str, str]:
    """Return the SHA-256 of each archive that is pinned in a folder."""
    path = folder / PINNED_CHECKSUMS
    return parse_checksums(path.read_text(encoding="utf-8")) if path.exists() else {}


def asset_url(host: str, repository: str, version: str, name: str) -> str:
    """Return the URL of a release's file, on GitHub or on a mirror that has the same paths."""
    return f"{host}/{repository}/releases/download/v{version}/{name}"
