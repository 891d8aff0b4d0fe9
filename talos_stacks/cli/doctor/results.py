"""The input and the result of a doctor check."""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from talos_stacks.cli.stackfile import StackFile
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class Subject:
    """The project to check and, if one is selected, a stack and its cluster's topology."""

    folder: Path
    stack: StackFile | None
    topology: Topology | None


@dataclass(frozen=True)
class Seen:
    """The result of one check. A notice does not block an update. ``cure`` is the fix for a problem."""

    what: str
    state: Literal["good", "notice", "bad"]
    says: str
    cure: str = ""
