"""A project whose program creates its own machines, in a lab of its own."""

import os
import runpy
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from pathlib import Path
from typing import Any

from pulumi import automation

from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.versions import DEFAULT

PROGRAM = Path(__file__).with_name("own_machines_program.py")


def replacing(*names: str) -> list[str]:
    """Return Pulumi's options that name the machines of these nodes."""
    return [word for name in names for word in ("--replace", f"**:Machine::{name}")]


async def update_inline(project: str) -> None:
    """Run the project's program as an inline program of the Automation API, for ``Rehearsal.call``."""
    os.chdir(project)

    def program() -> None:
        runpy.run_path("__main__.py")

    automation.Stack.select("lab", automation.LocalWorkspace(work_dir=project, program=program)).up()


class OwnMachines(Rehearsal):
    """The stack file has no cluster, only the settings of its program."""

    def __init__(self, folder: Path, machines: dict[str, Json], program: Path = PROGRAM) -> None:
        super().__init__(folder)
        shutil.copy(program, self.project / "__main__.py")
        shutil.rmtree(self.project / "patches")  # those of the example stacks
        (self.project / "patches").mkdir()
        self.topology = {}
        self.config |= {"own:versions": dict(DEFAULT), "own:machines": machines}
        self.write()

    def change(self, *names: str, **settings: Any) -> None:
        """Change settings of the machines of some nodes."""
        for name in names:
            self.config["own:machines"].setdefault(name, {}).update(settings)
        self.write()

    @contextmanager
    def trying(self, name: str, **settings: Any) -> Iterator[None]:
        """Change settings of a machine during the block."""
        before = deepcopy(self.config)
        self.change(name, **settings)
        try:
            yield
        finally:
            self.config = before
            self.write()

    def members(self) -> dict[str, str]:
        """Return the machine of each node that has joined, such as ``cp-1.2`` for the first replacement of ``cp-1``."""
        return {machine["hostname"]: name for name, machine in self.machines().items() if machine["joined"]}


def when(entries, machine, event):
    """Return the number of a machine's first event of a kind. Any member may record that another has left etcd."""
    numbers = [it["n"] for it in entries if it["event"] == event and it.get("member", it["machine"]) == machine]
    assert numbers, f"{machine} has no event {event}"
    return numbers[0]


def assert_retired(entries, machine):
    drained, deleted = when(entries, machine, "node-cordoned"), when(entries, machine, "deleted")
    assert drained < when(entries, machine, "reset") < deleted
    if machine.startswith("cp-"):
        assert drained < when(entries, machine, "etcd-left") < deleted


def assert_replaced(entries, old, new):
    assert_retired(entries, old)
    assert when(entries, new, "registered") < when(entries, old, "node-cordoned")
    assert when(entries, old, "reset") < when(entries, new, "configuration")
    assert when(entries, new, "kubelet-joined") < when(entries, old, "deleted")
    if old.startswith("cp-"):
        assert when(entries, old, "etcd-left") < when(entries, new, "etcd-voting") < when(entries, old, "deleted")


def assert_healthy(lab):
    """Assert that each node runs on one machine, that there is no other machine, and that nothing went wrong."""
    nodes = {name for name, settings in lab.config["own:machines"].items() if "retired" not in settings}
    assert lab.members().keys() == nodes and len(lab.machines()) == len(nodes)
    assert lab.journal("violation") == lab.journal("pods-killed") == []
