"""Where a missing tool may come from, and the checksums that its download must match."""

import os
import platform
import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.core.environment import Scoped
from talos_stacks.engine.tools.build import ToolError
from talos_stacks.project import find_project, is_project, is_simulated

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
    """Patterns for the files to keep from the archive's top folder. Without any, the download is the program."""

    def archives(self, version: str) -> Mapping[str, str]:
        names = (self.archive_name.format(version=version, platform=suffix) for suffix in self.suffixes)
        return dict(zip(PLATFORMS, names, strict=True))

    def url(self, host: str, version: str, name: str) -> str:
        return asset_url(host, self.repository, version, name.format(version=version))

    def page(self, version: str) -> str:
        """Return the URL of the page from which users can install the release themselves."""
        return f"{GITHUB}/{self.repository}/releases/tag/v{version}"

    def checksums_url(self, host: str, version: str) -> str:
        return self.url(host, version, self.checksums_name)

    def read_checksums(self, text: str, version: str) -> dict[str, str]:
        """Return the SHA-256 of each platform's archive that the release's checksum file lists."""
        listed = parse_checksums(text)
        return {name: listed[name] for name in self.archives(version).values() if name in listed}


def current_platform() -> str:
    machine = platform.machine().lower()
    return f"{platform.system().lower()}-{_ARCHITECTURES.get(machine, machine)}"


def parse_checksums(text: str) -> dict[str, str]:
    return {name: digest.lower() for digest, name in re.findall(r"^([0-9a-fA-F]{64}) [ *](\S+)\r?$", text, re.M)}


def format_checksums(checksums: Mapping[str, str]) -> str:
    return "".join(f"{checksum}  {name}\n" for name, checksum in checksums.items())


def read_pins(folder: Path) -> dict[str, str]:
    path = folder / PINNED_CHECKSUMS
    return parse_checksums(path.read_text(encoding="utf-8")) if path.exists() else {}


def asset_url(host: str, repository: str, version: str, name: str) -> str:
    """Return the URL of a release's file, on GitHub or on a mirror that has the same paths."""
    return f"{host}/{repository}/releases/download/v{version}/{name}"


DOWNLOADS_VARIABLE = "TALOS_STACKS_DOWNLOADS"
"""``off``, or the URL of a mirror that takes the place of https://github.com."""
FALLBACK_VARIABLE = "TALOS_STACKS_GO_FALLBACK"
"""``off`` makes a failed download an error instead of the start of a Go build. The pipelines set it."""
PIN_VARIABLE = "TALOS_STACKS_PINNED_PULUMI"
"""``on`` accepts no other Pulumi than the pinned release, whatever is on PATH. The pipelines set it."""
_MIRROR = re.compile(
    r"https?://([^/?#\s]*@)?([a-z0-9_-]+(\.[a-z0-9_-]+)*\.?|\[[0-9a-f:.]+\])(:\d{1,5})?(/[^?#@\s]*)?", re.I
)


def download_host() -> str | None:
    """Return the URL to download releases from, or None if downloads are off. Raises ToolError."""
    value = os.environ.get(DOWNLOADS_VARIABLE, "").strip()
    if value.lower() == "off":
        return None
    if value and not _MIRROR.fullmatch(value):
        shown = "the value" if {*"@?"} & {*value} else f'"{value}"'  # it may contain a password or a token
        raise ToolError(
            f"{DOWNLOADS_VARIABLE}: {shown} is neither off nor the URL of a mirror without a query, such as"
            " https://mirror.example.net/github; correct or unset it"
        )
    return value.rstrip("/") or GITHUB


def is_mirror(host: str) -> bool:
    """Return whether a result of ``download_host`` is not where the makers publish their releases."""
    return host != GITHUB


def is_fallback_allowed() -> bool:
    """Return whether Go may build a tool whose release cannot be downloaded. Raises ToolError."""
    value = os.environ.get(FALLBACK_VARIABLE, "").strip()
    if value.lower() not in ("", "on", "off"):
        raise ToolError(f'{FALLBACK_VARIABLE}: "{value}" is neither on nor off; correct or unset it')
    return value.lower() != "off"


def requires_pinned_pulumi() -> bool:
    """Return whether only the pinned Pulumi may run. A lab has chosen its Pulumi at its start, and needs that one."""
    return os.environ.get(PIN_VARIABLE, "").strip().lower() not in ("", "off") and not is_simulated()


RECORD = "talos-stacks.sum"
"""The project's file with the SHA-256 of each archive that talos-stacks does not pin, in the format of sha256sum."""
RECEIPT = "talos-stacks.sha256"
"""The file beside an installed program that says which verified archive it came from."""


_project = Scoped[Path | None](None)


def use_project(folder: Path | None) -> AbstractContextManager[None]:
    """Use the record of a project that a command names. With None, it is the one around the working directory."""
    return _project.using(folder)


def _record_path() -> Path | None:
    try:
        folder = _project.value or find_project()
    except FileNotFoundError:
        return None
    return folder / RECORD if folder and is_project(folder) else None


def known_checksums(pins: Mapping[str, str]) -> dict[str, str]:
    """Return the SHA-256 of each archive that is pinned or recorded. Raises ToolError if the record is invalid."""
    path = _record_path()
    return {**(_read(path) if path else {}), **pins}


def record_checksums(found: Mapping[str, str], pins: Mapping[str, str], report: Callable[[str], None]) -> None:
    """Add the unknown checksums to the project's record, if there is a project. Raises OSError if it is read-only."""
    known, path = known_checksums(pins), _record_path()
    new = {name: checksum for name, checksum in found.items() if name not in known}
    if not (new and path):
        return
    has_open_line = path.exists() and path.read_bytes()[-1:] not in (b"", b"\n")
    with path.open("a", encoding="utf-8") as file:  # One write at the end loses no line of another process.
        file.write("\n" * has_open_line + format_checksums(new))
    report(f"==> recorded checksums in {path}; commit that file")


def record_or_warn(found: Mapping[str, str], pins: Mapping[str, str], report: Callable[[str], None]) -> None:
    """Record the checksums from a maker's release. A read-only project can still use the download."""
    try:
        record_checksums(found, pins, report)
    except OSError as error:
        report(
            f"warning: cannot record checksums in {error.filename}: {error.strerror};"
            f" run this command in a writable checkout, and commit {RECORD}"
        )


def require_agreement(found: Mapping[str, str], pins: Mapping[str, str], source: str, fix: str) -> None:
    """Raise ToolError if ``source`` has another checksum for an archive than the pinned or recorded one."""
    known = known_checksums(pins)
    for name, checksum in found.items():
        if known.get(name, checksum) != checksum:
            raise ToolError(
                f"{source} has the SHA-256 {checksum} for {name}, but {origin(name, pins)} expects {known[name]}; {fix}"
            )


def origin(archive: str, pins: Mapping[str, str]) -> str:
    """Return where an archive's known checksum is from, for a message."""
    return "talos-stacks" if archive in pins else RECORD


def _read(path: Path) -> dict[str, str]:
    """Reject a damaged line, because its archive would count as new and be recorded with any checksum."""
    if not (path.is_symlink() or path.exists()):
        return {}
    try:
        lines = limits.read_text(path, errors="replace").splitlines()
    except OSError as error:
        raise ToolError(f"{path}: {error.strerror}; {limits.read_hint(error)}") from None
    checksums: dict[str, str] = {}
    for number, line in enumerate(lines, 1):
        entry = parse_checksums(line.strip())
        if line.strip() and not entry:
            raise ToolError(f"{path}:{number}: is not a SHA-256 and a file name; restore the line from Git")
        for name, checksum in entry.items():
            if checksums.setdefault(name, checksum) != checksum:
                raise ToolError(f"{path}:{number}: {name} has a second checksum; keep the one that its maker publishes")
    return checksums
