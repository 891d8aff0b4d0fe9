"""The way into a lab, for the commands that are suggested in it. Pasted as they are, they would mean the real stack."""

import os
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.core.internal_variables import LAB_PREFIX
from talos_stacks.project import find_project


def lab_prefix(stack: str, project: Path) -> str:
    """Return the words that run a command in a stack's lab, from the current directory."""
    words = ["talos-stacks", "lab", "run", "--stack", stack]
    if project.resolve() != find_project().resolve():
        words += ["--project", str(project.resolve())]
    return shlex.join([*words, "--"])


@contextmanager
def hints_for_lab(stack: str, project: Path) -> Iterator[None]:
    """Make this process, and those that it starts during the block, suggest commands that run in a stack's lab."""
    before = os.environ.get(LAB_PREFIX)
    os.environ[LAB_PREFIX] = lab_prefix(stack, project)
    try:
        yield
    finally:
        if before is None:
            del os.environ[LAB_PREFIX]
        else:
            os.environ[LAB_PREFIX] = before
