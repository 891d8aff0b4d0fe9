"""The input and the result of a doctor check."""

from dataclasses import dataclass
from pathlib import Path

from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.findings import Finding, Location, Severity
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class CheckTarget:
    """The project to check and, if one is selected, a stack and its cluster's topology."""

    folder: Path
    stack: StackFile | None
    topology: Topology | None
    prepared: PreparedStack | None = None
    """The rendered stack, with throwaway secrets."""


def passed(check: str, message: str) -> Finding:
    return Finding(Location(), message, "", check=check, severity=Severity.PASSED)


def notice(check: str, message: str, hint: str = "") -> Finding:
    """Return a result that does not block an update."""
    return Finding(Location(), message, hint, check=check, severity=Severity.WARNING)


def failure(check: str, message: str, hint: str = "") -> Finding:
    """Return a result that blocks an update."""
    return Finding(Location(), message, hint, check=check)
