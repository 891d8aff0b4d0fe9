"""The page that a rehearsal leaves: what came up, when, what went wrong, and what changes for which machine."""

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
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.simulator.timeline import lanes

REVISION = "TARGET"
"""The variable with the revision that changes are shown against, as pipelines set it."""


def path_of(stack: StackFile) -> Path:
    """Return where the page of a stack is."""
    return stack.path.parent / "out" / f"rehearsal-{stack.name}.html"


@dataclass(frozen=True)
class CommandResult:
    """The JSON output of a talos-stacks command, or None and the first line of its error."""

    value: Any
    error: str = ""


@dataclass(frozen=True)
class Subject:
    """What is rehearsed, as its files are when the run begins: they may be edited before it ends."""

    revision: str
    drawing: Future[CommandResult]
    comparing: Future[CommandResult]

    @classmethod
    def of(cls, stack: StackFile) -> "Subject":
        """Begin to ask the commands of the program, which read the files at once."""
        revision = os.environ.get(REVISION) or "HEAD"
        both = ThreadPoolExecutor()
        drawing, comparing = (
            both.submit(_asked, stack, *command) for command in (["draw"], ["diff", "--from-rev", revision])
        )
        both.shutdown(wait=False)
        return cls(revision, drawing, comparing)


def write(run: Run, stack: StackFile, subject: Subject, seconds: float, *, failed: bool) -> Path | None:
    """Write the page of a lab that is up and return its path; a foundation alone has none."""
    drawn, compared = subject.drawing.result().value, subject.comparing.result()
    if not drawn:
        return None
    status = control.status(at=run.socket)
    violations = tuple(_violation(entry) for entry in status["violations"])
    well = not failed and not violations
    speed = float(run.settings().get("speed") or 1)
    page = Page(
        about=f"A rehearsal on simulated machines, {datetime.now(UTC):%Y-%m-%d %H:%M} UTC",
        is_well=well,
        verdict="the run did not end well"
        if failed
        else f"up after {seconds:.0f} s"
        if well
        else "an invariant was violated",
        cluster=drawn[0],
        states={machine["name"]: machine["stage"] for machine in status["machines"]},
        findings=(*violations, *_faults(status["faults"])),
        changes=grouped(compared.value["nodes"]) if compared.value else (),
        compared=f"Machine configurations, compared with those of {subject.revision}" if compared.value else "",
        not_compared="" if compared.value else f"The comparison with {subject.revision} failed: {compared.error}",
        lanes=lanes(journal.read(run.journal)),
        unit=f"Simulated time, {speed:g} times as fast as real time; etcd and the engine are real and seem slow here.",
    )
    path = path_of(stack)
    path.parent.mkdir(exist_ok=True)
    path.write_text(html(page), encoding="utf-8")
    return path


def _asked(stack: StackFile, *command: str) -> CommandResult:
    """Run a talos-stacks command on a stack."""
    words = [sys.executable, "-P", "-m", "talos_stacks.cli", *command, "--output", "json"]
    where = ["--project", str(stack.path.parent), "--stack", stack.name]
    ended = subprocess.run([*words, *where], capture_output=True, text=True, check=False)
    try:
        return CommandResult(json.loads(ended.stdout))
    except ValueError:
        error = ended.stderr.rpartition("error: ")[2].partition("\n")[0]
        return CommandResult(None, error or f"`talos-stacks {command[0]}` exited with {ended.returncode}")


def _violation(entry: Mapping[str, Any]) -> str:
    detail = {key: value for key, value in entry.items() if key not in ("n", "at", "event", "machine", "invariant")}
    said = ", ".join(f"{key} {value}" for key, value in detail.items())
    return f"{entry['machine']}: {entry['invariant']}{f' ({said})' if said else ''}"


def _faults(faults: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    for machine, on in faults.items():
        if on:
            yield f"{machine}: the fault {', '.join(on)} is switched on"
