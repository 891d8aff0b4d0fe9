"""A child process can be paused to simulate a slow disk."""

import asyncio
from pathlib import Path

from talos_stacks.simulator.machine.child import ChildProcess
from tests.simulator.machine.lab import until


def state(pid: int) -> str:
    """Return the kernel's state letter for a process."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


async def test_stalled_process_pauses_and_resumes(tmp_path: Path) -> None:
    program = tmp_path / "program"
    program.write_text(f"#!/bin/sh\necho $$ > {tmp_path}/pid\nexec sleep 1000\n")
    program.chmod(0o755)
    child = ChildProcess(program, tmp_path / "log")
    await child.start([])
    pid = int(await until(lambda: (tmp_path / "pid").exists() and (tmp_path / "pid").read_text(), "the start"))
    stalls = asyncio.create_task(child.stall(lambda: 1.0))
    await until(lambda: state(pid) == "T", "the pause")
    stalls.cancel()
    await until(lambda: state(pid) == "S", "the process to resume")
    await child.kill()
    assert not child.alive
