"""The input and the result of a doctor check."""

from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from talos_stacks.cli.configs.rendered_configs import PreparedStack
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class CheckTarget:
    """The project to check and, if one is selected, a stack and its cluster's topology."""

    folder: Path
    stack: StackFile | None
    topology: Topology | None
    prepared: PreparedStack | None = None
    """The rendered stack, with throwaway secrets."""


@dataclass(frozen=True)
class Diagnosis:
    """The result of one check. A notice does not block an update. ``hint`` is the fix for a problem."""

    name: str
    state: Literal["good", "notice", "bad"]
    message: str
    hint: str = ""
