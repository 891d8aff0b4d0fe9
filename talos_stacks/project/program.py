"""Tell the program that talos-stacks ships from one that the user has written."""

from pathlib import Path

from talos_stacks.project import DATA, TEMPLATE
from talos_stacks.project.lock import digest

_PROGRAM = "__main__.py"
_SHIPPED = (TEMPLATE / _PROGRAM, DATA / _PROGRAM)
"""That of a new project, and that of a checkout."""


def has_own_program(folder: Path) -> bool:
    """Return whether a project may run a program that the user has written, which can be an inline one."""
    return any(folder.glob("*.py")) and not is_standard_program(folder)


def is_standard_program(path: Path) -> bool:
    """Return whether the program in a file or a folder deploys the stack files and nothing else."""
    own = path / _PROGRAM if path.is_dir() else path
    return own.is_file() and digest(own.read_bytes()) in {digest(it.read_bytes()) for it in _SHIPPED if it.is_file()}
