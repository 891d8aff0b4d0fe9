"""The checksums that a download must match: those that talos-stacks pins, and those that the project has recorded."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.engine.tools.build import ToolError
from talos_stacks.engine.tools.release import format_checksums, parse_checksums
from talos_stacks.project import find_project, is_project

RECORD = "talos-stacks.sum"
"""The project's file with the SHA-256 of each archive that talos-stacks does not pin, in the format of sha256sum."""
RECEIPT = "talos-stacks.sha256"
"""The file beside an installed program that says which verified archive it came from."""


@dataclass
class _Selection:
    project: Path | None = None


_selection = _Selection()


@contextmanager
def use_project(folder: Path | None) -> Iterator[None]:
    """Use the record of a project that a command names. With None, it is the one around the working directory."""
    previous, _selection.project = _selection.project, folder
    try:
        yield
    finally:
        _selection.project = previous


def _record_path() -> Path | None:
    try:
        folder = _selection.project or find_project()
    except FileNotFoundError:
        return None
    return folder / RECORD if is_project(folder) else None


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
