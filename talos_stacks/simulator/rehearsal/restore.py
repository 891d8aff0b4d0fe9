"""Rehearse a restore: deploy a lab cluster from a real cluster's etcd snapshot, and read the restored data."""

import os
import subprocess
import sys
from pathlib import Path

from talos_stacks.core.console import terminal_clock
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.lab.exec import execute
from talos_stacks.simulator.lab.lifecycle import Log
from talos_stacks.simulator.rehearsal import bringup
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def rehearse_restore(
    run: Run, stack: StackFile, snapshot: str, identity: Path | None, log: Log, *, verbose: bool = False
) -> int:
    """Return 0 if the cluster starts from the snapshot and serves its data.

    The decrypted snapshot stays next to the lab's folder until the deployment ends. After that, the lab's etcd holds
    the same data in plaintext.
    """
    if lifecycle.is_running(run):
        raise LabError(f"{run} is already running; stop it with `talos-stacks lab down --stack {run.stack}` and retry")
    os.environ["LAB_KUBERNETES"] = "real"  # the mini API server cannot read what a real one wrote
    run.home.mkdir(parents=True, exist_ok=True)
    plaintext = run.home / f".{run.stack}.snapshot"
    plaintext.unlink(missing_ok=True)  # left by a killed rehearsal
    keep_out_of_git(plaintext)
    try:
        _decrypt(stack, snapshot, identity, plaintext)
        code = bringup.up(run, stack, log, snapshot=str(plaintext), verbose=verbose)
    finally:
        plaintext.unlink(missing_ok=True)
    return code or execute(
        run, [sys.executable, "-P", "-m", "talos_stacks.simulator.rehearsal.canary", str(run.folder / "kubeconfig")]
    )


def _decrypt(stack: StackFile, snapshot: str, identity: Path | None, target: Path) -> None:
    """Download, verify and decrypt a snapshot. This runs outside the lab, which has no network access."""
    command = stack.command("etcd", "decrypt", snapshot, str(target))
    command += ["--identity", str(identity)] if identity else []
    with terminal_clock.paused():
        result = subprocess.run(command, stdout=subprocess.DEVNULL, check=False)
    if result.returncode:
        raise LabError("nothing was started")
