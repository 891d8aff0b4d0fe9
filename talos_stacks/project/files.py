"""Inspect a file of a project before a release replaces it."""

from pathlib import Path


def read_file(project: Path, name: str) -> bytes | None:
    """Return the content of a file in the project, or None if it does not exist."""
    try:
        return (project / name).read_bytes()
    except FileNotFoundError:
        return None


def is_linked(project: Path, name: str) -> bool:
    """Return whether a path is a symlink or is below one. Such a file may be shared, so it is never changed."""
    return any((project / path).is_symlink() for path in (Path(name), *Path(name).parents[:-1]))
