"""The paths at which a pull request's file could change what Python imports or runs."""

import os
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path, PurePosixPath

_PYTHON_ENDINGS = (
    *(".py", ".pyw", ".pyc", ".pyo", "__pycache__"),
    *(".so", ".pyd", ".dylib"),
    *(".zip", ".egg", ".whl", ".dist-info", ".egg-info", ".egg-link"),
    *(".pth", "._pth", ".start", "pyvenv.cfg"),
)
"""Modules and their caches, extension modules, distributions, and what the interpreter reads at its start."""
_DATA_FOLDERS = ("patches", "shared")
"""The folders of every project. Without Python files, a folder never takes precedence over a module of its name."""


def is_python_path(name: str) -> bool:
    """Return whether Python may read a path, or a folder above it, as code. Some file systems ignore case."""
    return any(part.endswith(_PYTHON_ENDINGS) for part in name.casefold().split("/"))


def find_new_package(project: Path, name: str) -> str:
    """Return the folder that writing a file would create and that Python would import as a namespace package, or ""."""
    path = PurePosixPath(name)
    if path.parts[0] in _DATA_FOLDERS:
        return ""
    missing = next((folder for folder in reversed(path.parents) if not (project / folder).exists()), None)
    return str(missing) if missing and missing.name.isidentifier() else ""


def find_linked_code(project: Path, files: Iterable[str], changed: Collection[str]) -> Iterator[str]:
    """Yield each changed file to which one of the checkout's Python ``files`` is a link."""
    targets = {os.path.realpath(project / name) for name in files if is_python_path(name)}
    return (name for name in changed if os.path.realpath(project / name) in targets)
