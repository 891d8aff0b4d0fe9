"""A real program as a child: it can be made slow."""

import asyncio
from pathlib import Path

from talos_stacks.simulator.machine.child import Child
from tests.simulator.machine.lab import until


def state(pid: int) -> str:
    """The kernel's letter for what a process does."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


async def test_a_child_that_stalls_stands_still_and_goes_on_afterwards(tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_text(f"#!/bin/sh\necho $$ > {tmp_path}/pid\nexec sleep 1000\n")
    program.chmod(0o755)
    child = Child(program, tmp_path / "log")
    await child.start([])
    pid = int(await until(lambda: (tmp_path / "pid").exists() and (tmp_path / "pid").read_text(), "it runs"))
    stalls = asyncio.create_task(child.stall(lambda: 1.0))
    await until(lambda: state(pid) == "T", "it stands still")
    stalls.cancel()
    await until(lambda: state(pid) == "S", "it goes on")
    await child.kill()
    assert not child.alive
