"""File changes of an update, and how they are written so that the project works after every step."""

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.project.files import read_file

LAUNCHER = "provider/pulumi-resource-talos-lifecycle"
INSTALLER = "install_packages.py"
EXECUTABLES = (LAUNCHER, "pipelines/run")


@dataclass(frozen=True)
class FileChange:
    """The creation, replacement or deletion of one file. None stands for a file that does not exist."""

    name: str
    """The path in the project."""
    old: bytes | None = field(repr=False)
    new: bytes | None = field(repr=False)


@dataclass
class Changes:
    """Planned file changes, with notes about what the update leaves to the user."""

    files: list[FileChange] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def check_unchanged(project: Path, changes: Sequence[FileChange]) -> None:
    """Raise CliError if a file was edited after the changes were planned."""
    before = {change.name: change.old for change in reversed(changes)}
    if edited := [name for name, content in before.items() if read_file(project, name) != content]:
        raise CliError(f"{', '.join(edited)} changed during the update; nothing was updated. Run the command again")


@contextmanager
def staged(project: Path, changes: Sequence[FileChange]) -> Iterator[list[tuple[Path | None, Path]]]:
    """Write each new file next to its target, and yield the pairs for ``commit``.

    A full disk or a read-only folder fails here, before the project has changed.
    """
    pairs: list[tuple[Path | None, Path]] = []
    try:
        for number, change in enumerate(changes):
            target = project / change.name
            temporary = None if change.new is None else target.with_name(f".{target.name}.{number}.new")
            pairs.append((temporary, target))
            if temporary is not None:
                _write(temporary, change, target)
        yield pairs
    finally:
        for temporary, _ in pairs:
            if temporary is not None and os.path.lexists(temporary):
                temporary.unlink()


def _write(temporary: Path, change: FileChange, target: Path) -> None:
    temporary.parent.mkdir(parents=True, exist_ok=True)
    temporary.unlink(missing_ok=True)
    with temporary.open("xb") as file:
        if target.exists():
            shutil.copymode(target, temporary)
        elif change.name in EXECUTABLES:
            temporary.chmod(0o755)
        file.write(change.new or b"")
        file.flush()
        os.fsync(file.fileno())


def commit(project: Path, pairs: Sequence[tuple[Path | None, Path]]) -> None:
    """Move the staged files into place and delete the others, in order. Then remove the folders that became empty."""
    for temporary, target in pairs:
        if temporary is None:
            target.unlink()
        else:
            temporary.replace(target)
    deleted = (target.relative_to(project) for temporary, target in pairs if temporary is None)
    for folder in sorted({project / parent for path in deleted for parent in path.parents[:-1]}, reverse=True):
        if not any(folder.iterdir()):
            folder.rmdir()
