"""Write the HTML report of a rehearsal: topology, timeline, problems and machine config changes."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.cli.html_report import Page, grouped, html
from talos_stacks.findings import join_names
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.simulator.timeline import build_lanes

REVISION = "TARGET"
"""The environment variable with the Git revision to compare against. Pipelines set it."""


def report_path(stack: StackFile) -> Path:
    """Return the path of a stack's report."""
    return stack.path.parent / "out" / f"rehearsal-{stack.name}.html"


@dataclass(frozen=True)
class CommandResult:
    """The JSON output of a talos-stacks command, or None and the first line of its error."""

    value: Any
    error: str = ""


@dataclass(frozen=True)
class RehearsalInputs:
    """The topology and the config diff, captured when the rehearsal starts, because the files may change later."""

    revision: str
    drawing: Future[CommandResult]
    diff: Future[CommandResult]

    @classmethod
    def of(cls, stack: StackFile) -> "RehearsalInputs":
        """Start ``talos-stacks draw`` and ``diff`` in the background. Both read the files immediately."""
        revision = os.environ.get(REVISION) or "HEAD"
        executor = ThreadPoolExecutor()
        drawing, diff = (
            executor.submit(_run_command, stack, *command) for command in (["draw"], ["diff", "--from-rev", revision])
        )
        executor.shutdown(wait=False)
        return cls(revision, drawing, diff)


def write(run: Run, stack: StackFile, inputs: RehearsalInputs, seconds: float, *, failed: bool) -> Path | None:
    """Write the report of a running lab and return its path. A stack with only a foundation has no report."""
    topology, compared = inputs.drawing.result().value, inputs.diff.result()
    if not topology:
        return None
    status = control.status(at=run.socket)
    violations = tuple(_format_violation(entry) for entry in status["violations"])
    passed = not failed and not violations
    speed = float(run.settings().get("speed") or 1)
    page = Page(
        about=f"A rehearsal on simulated machines, {datetime.now(UTC):%Y-%m-%d %H:%M} UTC",
        is_well=passed,
        verdict="the update failed"
        if failed
        else f"up after {seconds:.0f} s"
        if passed
        else "an invariant was violated",
        cluster=topology[0],
        states={machine["name"]: machine["stage"] for machine in status["machines"]},
        findings=(*violations, *_format_faults(status["faults"])),
        changes=grouped(compared.value["nodes"]) if compared.value else (),
        compared=f"Machine configurations, compared with those of {inputs.revision}" if compared.value else "",
        not_compared="" if compared.value else f"The comparison with {inputs.revision} failed: {compared.error}",
        lanes=build_lanes(journal.read(run.journal)),
        unit=f"Simulated time, {speed:g} times as fast as real time. etcd and Pulumi run in real time and look slow.",
    )
    path = report_path(stack)
    path.parent.mkdir(exist_ok=True)
    path.write_text(html(page), encoding="utf-8")
    return path


def _run_command(stack: StackFile, *command: str) -> CommandResult:
    """Run a talos-stacks command on a stack."""
    arguments = [sys.executable, "-P", "-m", "talos_stacks.cli", *command, "--output", "json"]
    where = ["--project", str(stack.path.parent), "--stack", stack.name]
    result = subprocess.run([*arguments, *where], capture_output=True, text=True, check=False)
    try:
        return CommandResult(json.loads(result.stdout))
    except ValueError:
        error = result.stderr.rpartition("error: ")[2].partition("\n")[0]
        return CommandResult(None, error or f"`talos-stacks {command[0]}` exited with {result.returncode}")


def _format_violation(entry: Mapping[str, Any]) -> str:
    detail = {key: value for key, value in entry.items() if key not in ("n", "at", "event", "machine", "invariant")}
    text = ", ".join(f"{key} {value}" for key, value in detail.items())
    return f"{entry['machine']}: {entry['invariant']}{f' ({text})' if text else ''}"


def _format_faults(faults: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    for machine, active in faults.items():
        if active:
            yield f"{machine}: injected {'fault' if len(active) == 1 else 'faults'} {join_names(active)}"
