"""The file changes of a raise, and the order that keeps every stack working after each of them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.project.lock import read_file
from talos_stacks.project.managed_files import FileChange, staged


@dataclass(frozen=True)
class File:
    """A path in the project, and its content. None stands for a file that does not exist."""

    name: str
    content: bytes | None = field(repr=False)


@dataclass(frozen=True)
class Edit:
    """The three states of one file."""

    old: File
    shared: File
    """What works with the old and the new contract. For the stack file, which switches between them, it is ``old``."""
    new: File


def write(project: Path, edits: Sequence[Edit]) -> None:
    """Give the patches both forms, switch the stack file, and remove the unused forms. Each step is atomic.

    The stack file must be the first edit. Raises CliError if a file has changed since it was read.
    """
    pairs = [*((edit.old, edit.shared) for edit in edits), *((edit.shared, edit.new) for edit in edits)]
    steps = [step for old, new in pairs for step in _steps(old, new)]
    writes = [FileChange(new.name, old.content, new.content) for old, new in steps if old.name == new.name]
    with staged(project, writes) as prepared:
        if changed := [edit.old.name for edit in edits if read_file(project, edit.old.name) != edit.old.content]:
            raise CliError(f"{', '.join(changed)} changed meanwhile; nothing was written. Run the command again")
        temporaries = (temporary for temporary, _ in prepared)
        for old, new in steps:
            if source := next(temporaries) if old.name == new.name else project / old.name:
                source.replace(project / new.name)
            else:
                (project / old.name).unlink()


def _steps(old: File, new: File) -> Iterator[tuple[File, File]]:
    """Split a change into a rename and a write. A file has a template's content only under a template's name."""
    between = File(new.name, old.content) if new.name.endswith(".j2") else File(old.name, new.content)
    for before, after in ((old, between), (between, new)):
        if before != after and (before.content, after.content) != (None, None):
            yield before, after
