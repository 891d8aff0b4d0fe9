"""Run one shard with pytest, and record what passed."""

import math
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from pytest import ExitCode

from tests.durations import Part
from tests.junit import Case, read_cases
from tests.shards.cutting import Shard
from tests.shards.deadline import NOT_STARTED, STOPPED
from tests.shards.record import Outcome, Record
from tests.suites import starts_kubernetes

GRACE_SECONDS = 300
"""How long the files that have started may continue after the deadline."""
_SUMMARIES = {
    Outcome.FAILED: "failed, so this shard stays next",
    Outcome.STOPPED: "were stopped when the time was over, and do not count as passed",
    Outcome.LEFT: "did not start, so the next run continues with them",
}


def run_shard(shard: Shard, pytest: Sequence[str], report: Path, deadline: float = math.inf) -> bool:
    """Run a shard with a pytest command, and start no file after the deadline. Return whether nothing failed."""
    record = Record()
    parts = record.in_order(shard)
    cases, outcomes = [], dict.fromkeys(parts, Outcome.LEFT)
    if time.time() < deadline:
        exit_code = _run_pytest(parts, pytest, report, deadline)
        cases = read_cases(report) if report.exists() else []
        outcomes = outcomes_of(parts, cases, exit_code)
    record.save(outcomes, cases, time.time())
    for outcome, summary in _SUMMARIES.items():
        _print_files(summary, [part for part in parts if outcomes[part] is outcome])
    unproven = [part for part in parts if record[part].has_failed and outcomes[part] is not Outcome.FAILED]
    _print_files("failed in an earlier run, and had no time to pass now; run `make test-shard`", unproven)
    return not record.has_failed(shard)


def _run_pytest(parts: Shard, pytest: Sequence[str], report: Path, deadline: float) -> int:
    options = ["-p", "tests.shards.deadline", f"--start-by={deadline}", f"--stop-at={deadline + GRACE_SECONDS}"]
    if parts[0].is_exhaustive:
        options += ["-m", "exhaustive"]
        # These tests use every minor version. A build inside a test would count against that test's timeouts.
        if any(starts_kubernetes(part.file) for part in parts):
            subprocess.run([sys.executable, "-m", "talos_stacks.simulator.tools.kubernetes"], check=True)
    report.unlink(missing_ok=True)
    files = [part.file for part in parts]
    return subprocess.run([*pytest, *options, "--keep-order", f"--junit-xml={report}", *files]).returncode


def outcomes_of(parts: Shard, cases: Sequence[Case], exit_code: int) -> dict[Part, Outcome]:
    """Return what a pytest run has proven about each file."""
    outcomes = {part: _outcome_of([case for case in cases if case.file == part.file], exit_code) for part in parts}
    if exit_code in (ExitCode.OK, ExitCode.NO_TESTS_COLLECTED):
        return outcomes
    if exit_code == ExitCode.TESTS_FAILED and Outcome.FAILED in outcomes.values():
        return outcomes
    # An interrupted test leaves sockets and tasks behind, which Python warns about.
    if exit_code == ExitCode.MAX_WARNINGS_ERROR and Outcome.STOPPED in outcomes.values():
        return outcomes
    # The report does not say which file caused a warning or a crash.
    suspects = [part for part in parts if outcomes[part] is not Outcome.LEFT] or parts
    return outcomes | dict.fromkeys(suspects, Outcome.FAILED)


def _outcome_of(cases: Sequence[Case], exit_code: int) -> Outcome:
    reasons = {case.skip_reason for case in cases}
    if any(case.has_failed for case in cases):
        return Outcome.FAILED
    if STOPPED in reasons:
        return Outcome.STOPPED
    if NOT_STARTED in reasons:
        return Outcome.LEFT
    if not cases and exit_code not in (ExitCode.OK, ExitCode.NO_TESTS_COLLECTED):
        return Outcome.LEFT
    return Outcome.PASSED


def _print_files(summary: str, parts: Sequence[Part]) -> None:
    if parts:
        sys.stdout.write(f"==> These files {summary}:\n" + "".join(f"    {part}\n" for part in parts))
