"""Inspect the files that determine what a stack deploys."""

import contextlib
import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.project import LOCK_FILE
from talos_stacks.project.lock import digest
from talos_stacks.simulator.stackfile import StackError, read, strings_in
from talos_stacks.topology.stackfile import settings_files


def digest_inputs(folder: Path, stack: str, *, with_program: bool) -> str:
    """Return a digest of a stack's files, the files that they name, the patches and optionally the Python files."""
    files = {
        *(folder / name for name in ("Pulumi.yaml", f"Pulumi.{stack}.yaml", LOCK_FILE)),
        *_files_below(folder / "patches"),
        *(_program(folder) if with_program else ()),
    }
    with contextlib.suppress(StackError):  # the deployment reports it
        for layer in read(stack, folder).deploy_order:
            names = strings_in([layer.cluster, layer.foundation])
            files |= {
                *settings_files(layer.name, folder),
                *(folder / name for name in names if not Path(name).is_absolute()),
            }
    # Unlike Path.is_file, os.path.isfile accepts any text, such as a name that is too long.
    lines = sorted(
        f"{os.path.relpath(file, folder)} {digest(file.read_bytes())}" for file in filter(os.path.isfile, files)
    )
    return hashlib.sha256(os.fsencode("\n".join(lines))).hexdigest()


def named_schematics(folder: Path, stack: str) -> set[str]:
    """Return everything in a stack's settings and the patches that has the form of a schematic id."""
    files = filter(os.path.isfile, (*settings_files(stack, folder), *_files_below(folder / "patches")))
    return {match.decode() for file in files for match in re.findall(rb"\b[0-9a-f]{64}\b", file.read_bytes())}


def _files_below(folder: Path, ancestors: frozenset[str] = frozenset()) -> Iterator[Path]:
    """Yield the files in a folder and its subfolders. Links are followed, unless they form a loop."""
    target = os.path.realpath(folder)
    if folder.is_dir() and target not in ancestors:
        for path in folder.iterdir():
            yield from _files_below(path, ancestors | {target}) if path.is_dir() else [path]


def _program(folder: Path) -> Iterator[Path]:
    yield from folder.glob("*.py")
    for marker in folder.glob("*/__init__.py"):
        yield from marker.parent.rglob("*.py")
