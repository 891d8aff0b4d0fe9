"""What is looked at, and what is seen."""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from talos_stacks.cli.stackfile import StackFile
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class Subject:
    """A project, and one of its stacks; ``topology`` is that of its cluster."""

    folder: Path
    stack: StackFile | None
    topology: Topology | None


@dataclass(frozen=True)
class Seen:
    """One thing. A notice is worth knowing and stops nobody; what is bad comes with its cure."""

    what: str
    state: Literal["good", "notice", "bad"]
    says: str
    cure: str = ""
