"""Give a project the .venv in which Pulumi runs the program and the provider."""

import contextlib
import json
import sys
from pathlib import Path

from talos_stacks.project import LOCK_FILE
from talos_stacks.project.release import installed_release


def runs_in_virtualenv() -> bool:
    """Return whether talos-stacks is installed in a virtual environment, to which a project can link."""
    return sys.prefix != sys.base_prefix


def link_environment(folder: Path) -> None:
    """Link the project's .venv to the running virtual environment, unless the project already has one."""
    environment = folder / ".venv"
    if runs_in_virtualenv() and not environment.exists():
        environment.unlink(missing_ok=True)  # a link to an installation that was removed
        environment.symlink_to(sys.prefix)


def restore_environment(folder: Path) -> None:
    """Link the .venv that a fresh clone lacks, but only if this is the release that the project pins."""
    if (folder / ".venv").exists():
        return
    # `make setup` creates a .venv that is still missing, and `check` reports an invalid lock file.
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError, RecursionError):
        if json.loads((folder / LOCK_FILE).read_bytes())["version"] == installed_release():
            link_environment(folder)
