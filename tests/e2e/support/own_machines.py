"""A project whose program creates its own machines, in a lab of its own.

``python -m tests.e2e.support.own_machines FOLDER`` writes it to FOLDER/project, for `talos-stacks lab run`.
"""

import shutil
import sys
from pathlib import Path
from typing import Any

from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.versions import DEFAULT

PROGRAM = Path(__file__).with_name("own_machines_program.py")


def replacing(*names: str) -> list[str]:
    """Return Pulumi's options that name the machines of these nodes."""
    return [word for name in names for word in ("--replace", f"**:Machine::{name}")]


class OwnMachines(Rehearsal):
    """Three control plane nodes and a worker. The stack file has no cluster, only the settings of ``PROGRAM``."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        shutil.copy(PROGRAM, self.project / "__main__.py")
        shutil.rmtree(self.project / "patches")  # those of the example stacks
        self.topology = {}
        self.configure(controlPlanes=3, workers=1, versions=dict(DEFAULT), machines={})

    def configure(self, **settings: Any) -> None:
        """Set keys of the program's config."""
        self.config |= {f"own:{key}": value for key, value in settings.items()}
        self.write()

    def change(self, *names: str, **settings: Any) -> None:
        """Change settings of the machines of some nodes, or of ``all``."""
        for name in names:
            self.config["own:machines"].setdefault(name, {}).update(settings)
        self.write()

    def retire(self, name: str) -> None:
        """Give a node `retire: true`, and drop its machine."""
        self.configure(retired={name: self.machines()[self.members()[name]]["address"]})

    def apply(self, *replaced: str) -> list[Json]:
        """Run an update that replaces these nodes and must violate no invariant, and return its journal entries."""
        start = len(self.journal())
        self.up(*replacing(*replaced))
        assert self.journal("violation") == []
        return self.journal()[start:]

    def members(self) -> dict[str, str]:
        """Return the machine of each node that has joined, such as ``cp-1.2`` for the first replacement of ``cp-1``."""
        return {machine["hostname"]: name for name, machine in self.machines().items() if machine["joined"]}


if __name__ == "__main__":
    OwnMachines(Path(sys.argv[1]))
