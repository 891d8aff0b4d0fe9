"""Measure `talos-stacks status`, of this checkout and of an earlier revision."""

import sys
from pathlib import Path

from talos_stacks.project.revisions import tree
from talos_stacks.simulator.lab.exec import wrap_command
from tools import ROOT
from tools.bench import processes
from tools.bench.day_two_results import PeerResult, StatusResult
from tools.bench.measurements import wall
from tools.bench.sections import version_of
from tools.bench.stage import lab_of
from tools.bench.topologies import STACK, cluster

_SAMPLE_INTERVAL = 10.0
"""Seconds between process samples. Only wall time matters here, and sampling competes for CPU."""


def measure_status(nodes: int, rounds: int, revision: str | None = None) -> StatusResult:
    """Create a cluster and measure the median time of `talos-stacks status`. Then do the same with a revision."""
    seconds = _median_seconds(ROOT, nodes, rounds)
    if not revision:
        return StatusResult(nodes, seconds)
    with tree(ROOT, revision) as checkout:
        earlier = PeerResult(f"version {version_of(checkout)}", _median_seconds(checkout, nodes, rounds))
    return StatusResult(nodes, seconds, earlier)


def _median_seconds(checkout: Path, nodes: int, rounds: int) -> float:
    """The checkout creates its own cluster. On another's, `status` would have changes to report."""
    with lab_of(cluster(nodes), checkout=checkout) as stage:
        stage.set_up()
        program = [sys.executable, "-P", "-m", "talos_stacks.cli"]
        command = wrap_command(stage.run, [*program, "status", "--project", str(stage.project), "--stack", STACK])
        return wall([processes.run(command, stage.environment(), interval=_SAMPLE_INTERVAL) for _ in range(rounds)])
