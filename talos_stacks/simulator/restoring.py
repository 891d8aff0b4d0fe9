"""Rehearsing a restore: a new cluster from a snapshot of a real one, up in the lab, and what it has to say."""

import os
import subprocess
import sys
from pathlib import Path

from talos_stacks.simulator import bringup, lifecycle
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.exec import execute
from talos_stacks.simulator.lifecycle import Say
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def restore(run: Run, stack: StackFile, snapshot: str, identity: Path | None, say: Say) -> int:
    """Return 0 when the cluster is up from the snapshot and a canary was read.

    The snapshot lies in clear beside the run until its cluster has it, as its content lies in the run afterwards.
    """
    if lifecycle.alive(run):
        raise LabError(f"the lab of {run.stack} is up: `make lab-down STACK={run.stack}` ends it; then again")
    os.environ["LAB_KUBERNETES"] = "real"  # the small API server cannot read what a real one wrote
    run.home.mkdir(parents=True, exist_ok=True)
    clear = run.home / f".{run.stack}.snapshot"
    clear.unlink(missing_ok=True)  # of a rehearsal that was killed
    try:
        decrypt(stack, snapshot, identity, clear)
        code = bringup.up(run, stack, say, snapshot=str(clear))
    finally:
        clear.unlink(missing_ok=True)
    return code or execute(
        run, [sys.executable, "-P", "-m", "talos_stacks.simulator.canary", str(run.folder / "kubeconfig")]
    )


def decrypt(stack: StackFile, snapshot: str, identity: Path | None, clear: Path) -> None:
    """Fetch, check and decrypt a snapshot, outside of the lab: inside nothing can be reached. Raises LabError."""
    command = [sys.executable, "-P", "-m", "talos_stacks.cli", "etcd", "decrypt", snapshot, str(clear)]
    command += ["--project", str(stack.path.parent), "--stack", stack.name]
    command += ["--identity", str(identity)] if identity else []
    if subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode:
        raise LabError("nothing was started")
