"""Locate the user's project and the data files that ship with the package."""

from pathlib import Path

PROJECT = "talos-stacks"
"""The project name in Pulumi.yaml, which is also the namespace of the stack config."""
_PACKAGE = Path(__file__).resolve().parent
DATA = _PACKAGE / "data" if (_PACKAGE / "data").is_dir() else _PACKAGE.parent
"""The folder with the shipped patches, docs and pipelines: ``data/`` in a wheel, the root of a checkout."""


def is_project(folder: Path) -> bool:
    """Return whether a folder is a talos-stacks project."""
    return (folder / "Pulumi.yaml").is_file() and (folder / "patches").is_dir()


def find_project() -> Path:
    """Return the nearest project at or above the working directory, or ``DATA`` if there is none.

    Raises FileNotFoundError if the working directory has been deleted.
    """
    here = Path.cwd()
    return next((folder for folder in (here, *here.parents) if is_project(folder)), DATA)
