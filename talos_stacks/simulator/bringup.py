"""Bringing a stack up in its lab: check it, start its world, run the program, and say what comes next."""

import subprocess
import sys
import time

from talos_stacks.pulumi_cli.locks import hold
from talos_stacks.pulumi_cli.recover import holders_in
from talos_stacks.pulumi_cli.stack import project_name
from talos_stacks.pulumi_cli.statefiles import StateFiles
from talos_stacks.simulator import control, lifecycle, report
from talos_stacks.simulator import html_summary as summing_up
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.exec import execute
from talos_stacks.simulator.lifecycle import Say
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def up(run: Run, stack: StackFile, say: Say, snapshot: str = "") -> int:
    """Return the exit code of ``pulumi up``. A second one waits for the first, then finds the cluster there.

    ``snapshot`` is a file that a new lab's etcd starts from.

    Raises LabError when the lab cannot hold the stack or the stack has findings; nothing was started then.
    """
    lifecycle.check_platform(stack)
    summing_up.path_of(stack).unlink(missing_ok=True)  # of an earlier run, which says nothing of this one
    for each in stack.layers:
        check(each)
    with hold(run.lock("up"), lambda: say(f"==> waiting: another command brings {run.stack} up")):
        began = time.monotonic()
        lifecycle.start(run, stack, say, snapshot)
        subject = summing_up.Subject.of(stack)
        for each in stack.layers:
            say(f"==> pulumi up --stack {each.name}   ({time.monotonic() - began:.1f} s)")
            pulumi = [sys.executable, "-m", "talos_stacks.pulumi_cli"] if each.has_door else ["pulumi"]
            if code := execute(run, [*pulumi, "up", "--yes", "--skip-preview", "--stack", each.name]):
                break
        took = time.monotonic() - began
        try:
            page = summing_up.write(run, stack, subject, took, failed=bool(code))
            if not code:
                report.write_credentials(run)
                say(report.summary(run, took, page))
                return 0
        except (control.ControlError, OSError):
            if lifecycle.alive(run):
                raise
        say(f"\n{what_next(run)}")
    return code or 1


def check(stack: StackFile) -> None:
    """Show what ``talos-stacks check`` says of a stack; raises LabError when it finds anything.

    A process of its own: the lab knows nothing of the program's rooms. Secrets may be missing: the lab makes them up.
    """
    command = [sys.executable, "-P", "-m", "talos_stacks.cli", "check", "--without-secrets"]
    command += ["--project", str(stack.path.parent), "--stack", stack.name]
    if subprocess.run(command, check=False).returncode:
        raise LabError("nothing was started")


def what_next(run: Run) -> str:
    """Say what there is to look at, and to do, after a run that failed."""
    if not lifecycle.alive(run):
        return f"The lab of {run.stack} was ended in the meantime."
    here = f"The lab stays up: `make lab-status STACK={run.stack}` shows its machines, {run.journal} their events."
    again = f"Again: make rehearse STACK={run.stack}"
    return "\n".join([here, cure(run), again] if was_killed(run) else [here, again])


def was_killed(run: Run) -> bool:
    """Tell whether an engine died in the middle of a run: the next one fails until the stack is recovered."""
    files = StateFiles(run.backend, run.stack, project_name(run.project))
    holders = holders_in("\n".join(files.locks()))
    if any(holder.alive() for holder in holders):  # it is still running
        return False
    return bool(holders or files.unreadable() or files.pending())


def cure(run: Run) -> str:
    """Say what makes the stack ready again."""
    return (
        f"A run of {run.stack} was killed before it was done. Before the next one:\n"
        f"  .venv/bin/talos-stacks-lab run {run.stack} -- make recover STACK={run.stack}"
    )
