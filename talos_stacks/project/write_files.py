"""Write files into a project without losing anything that is already there."""

import json
import re
import shutil
from collections.abc import Container, Mapping
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.project import StackRef
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.project.inventory import Record, file_name


def write_all(files: Mapping[str, str], folder: Path, *, force: bool, private: Container[str] = ()) -> None:
    """Write files in order. Only the user can read those in `private`, and Git ignores them.

    Raises CliError before anything is written if a file differs, unless `force` is set.
    """
    differing = [str(folder / file) for file, text in files.items() if differs(folder / file, text)]
    if differing and not force:
        raise CliError("\n".join(["nothing was written: these files differ; overwrite them with --force", *differing]))
    keep_out_of_git(*(folder / file for file in files if file in private), always=True)
    for file, text in files.items():
        replace_file(folder / file, text, mode=PRIVATE if file in private else None)


def differs(path: Path, text: str) -> bool:
    """Return whether a file exists with another text. Line endings do not count."""
    return path.exists() and path.read_text(encoding="utf-8", errors="replace") != re.sub(r"\r\n?", "\n", text)


def write_inventory(stack: StackRef, records: Mapping[str, Record]) -> None:
    """Replace a stack's inventory. ``records`` has the machines by node name."""
    machines = [{**record, "node": name} for name, record in records.items()]
    text = json.dumps({"machines": machines}, indent=2)
    write_all({file_name(stack.name): f"{text}\n"}, stack.folder, force=True)


def copy_tree(source: Path, target: Path) -> Path:
    """Copy a folder with the content of its links. A broken link stays a link, for the checks to report or ignore."""

    def copy(old: str, new: str) -> None:
        shutil.copy2(old, new, follow_symlinks=Path(old).exists())

    return shutil.copytree(source, target, copy_function=copy)
