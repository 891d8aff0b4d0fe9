"""Read the stack files, shared files and patches of a Git tree or an archive, and write them into the checkout."""

import os
import re
import shutil
import tarfile
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import override

from talos_stacks.core.errors import CliError
from talos_stacks.engine.pull_request.python_files import is_python_path
from talos_stacks.project import revisions
from talos_stacks.project.shared_files import SUFFIXES

_INPUT = re.compile(r"patches(/.*)?|Pulumi\.[^/]+\.yaml", re.DOTALL)


@dataclass(frozen=True)
class Link:
    """A symlink, a submodule, or anything else that is neither a regular file nor a folder."""

    target: str


Inputs = Mapping[str, bytes | Link]
"""The stack files, the patches, the other YAML files, which a stack may extend, and the Python files, by their path."""


def is_always_taken(name: str) -> bool:
    """Return whether a path is a stack file or a patch. Another file is taken only if a stack extends it."""
    return _INPUT.fullmatch(name) is not None


def _is_input(name: str) -> bool:
    return is_always_taken(name) or name.endswith(SUFFIXES) or is_python_path(name)


class TreeInputs(Mapping[str, bytes | Link]):
    """The inputs as Git stores them, so that attributes such as ``export-ignore`` cannot hide any.

    Each file is read on demand, because a repository may have thousands of unrelated YAML files.
    """

    def __init__(self, project: Path, tree: str) -> None:
        entries = revisions.tree_entries(project, tree)
        self._entries = {name: (mode, object_id) for name, mode, object_id in entries if _is_input(name)}
        self._read = cache(partial(_content, project))

    @override
    def __getitem__(self, name: str) -> bytes | Link:
        return self._read(*self._entries[name])

    @override
    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    @override
    def __len__(self) -> int:
        return len(self._entries)


def request_inputs(project: Path, request: str) -> Inputs:
    """Return the inputs in an archive, or those that merging a commit into HEAD gives. Raises CliError."""
    if Path(request).is_file():
        return _archive_inputs(request)
    return TreeInputs(project, revisions.merged_tree(project, request))


def _content(project: Path, mode: str, object_id: str) -> bytes | Link:
    if mode == revisions.SUBMODULE_MODE:
        return Link(object_id)
    content = revisions.read_blob(project, object_id)
    return Link(os.fsdecode(content)) if mode == revisions.SYMLINK_MODE else content


def _archive_inputs(file: str) -> Inputs:
    """Read an archive that has the project in one top-level folder."""
    inputs: dict[str, bytes | Link] = {}
    try:
        with tarfile.open(file) as archive:
            for member in archive:
                name = member.name.partition("/")[2]
                if _is_input(name) and not member.isdir():
                    content = archive.extractfile(member) if member.isfile() else None
                    inputs[name] = content.read() if content else Link(member.linkname)
    except tarfile.TarError, EOFError:
        raise CliError(f"{file} is not a complete tar archive; pass the request's commit instead") from None
    return inputs


@contextmanager
def written(project: Path, removed: Iterable[str], changes: Mapping[str, bytes]) -> Iterator[None]:
    """Remove and write these files. If the block raises an exception, put the earlier files back."""
    earlier: dict[Path, Path] = {}
    created: list[Path] = []
    with tempfile.TemporaryDirectory(prefix="talos-stacks-") as folder:
        try:
            for path in (project / name for name in (*removed, *changes)):
                if path.is_symlink() or path.is_file():
                    earlier[path] = Path(shutil.copy2(path, Path(folder, str(len(earlier))), follow_symlinks=False))
                    _remove(path)
            for name, content in changes.items():
                (project / name).parent.mkdir(parents=True, exist_ok=True)
                created.append(project / name)
                (project / name).write_bytes(content)
            yield
        except BaseException:
            for path in filter(Path.is_file, created):
                _remove(path)
            for path, copy in earlier.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                shutil.move(copy, path)
            raise


def _remove(path: Path) -> None:
    path.unlink()
    with suppress(OSError):  # the folder is not empty
        os.removedirs(path.parent)
