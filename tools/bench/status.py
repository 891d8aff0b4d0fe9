"""Measure `talos-stacks status`, of this checkout and of an earlier revision."""

import os
import re
import subprocess
import sys

from talos_stacks.cli.project.revisions import tree
from talos_stacks.simulator.lab.exec import wrap_command
from tools import ROOT
from tools.bench import processes
from tools.bench.day_two_results import PeerResult, StatusResult
from tools.bench.measurements import wall
from tools.bench.processes import Cost
from tools.bench.stage import BenchLab, bench_lab
from tools.bench.topologies import STACK

_SAMPLE_INTERVAL = 10.0
"""Seconds between process samples. Only wall time matters here, and sampling competes for CPU."""
_SECONDS = re.compile(r"status` of \d+ nodes \| \*\*([\d.]+) s")


def measure_status(nodes: int, rounds: int, revision: str | None = None) -> StatusResult:
    """Create a cluster and measure the median time of `talos-stacks status`. Then do the same with a revision."""
    with bench_lab(nodes) as stage:
        stage.set_up()
        seconds = wall([_status(stage) for _ in range(rounds)])
    return StatusResult(nodes, seconds, _measure_revision(revision, nodes, rounds) if revision else None)


def _status(stage: BenchLab) -> Cost:
    command = [sys.executable, "-m", "talos_stacks.cli", "status", "--project", str(stage.project), "--stack", STACK]
    return processes.run(
        wrap_command(stage.run, command), stage.environment() | {"PYTHONPATH": str(ROOT)}, interval=_SAMPLE_INTERVAL
    )


def _measure_revision(revision: str, nodes: int, rounds: int) -> PeerResult:
    """Run the revision's own benchmark. On a cluster that it did not create, `status` would have changes to report."""
    options = ["--only", "status", "--status", str(nodes), "--rounds", str(rounds), "--output", "result.md"]
    with tree(ROOT, revision) as checkout:
        command = [sys.executable, "-m", "tools.bench.day_two", *options]
        environment = os.environ | {"PYTHONPATH": str(checkout)}
        result = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)
    found = _SECONDS.search(result.stdout)
    if not found:
        raise processes.CommandError(f"the benchmark of {revision} failed:\n{result.stdout}{result.stderr}")
    return PeerResult(f"revision {revision}", float(found[1]))
