"""Benchmark day-2 operations: a Talos upgrade against its critical path, and `talos-stacks status`."""

import argparse
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.simulator.journal import read
from talos_stacks.simulator.lab.exec import wrap_command
from tools import ROOT
from tools.bench import processes
from tools.bench.chain import upgrade_path_seconds
from tools.bench.day_two_report import write
from tools.bench.day_two_results import StatusResult, UpgradeResult
from tools.bench.measurements import wall
from tools.bench.processes import Cost
from tools.bench.sections import DOCUMENT
from tools.bench.stage import BenchLab, bench_lab
from tools.bench.topologies import STACK

NEXT_TALOS = "v1.13.10"
"""The patch release after the one that a generated cluster starts with."""
WORKERS_AT_ONCE = 5
"""The number of workers that upgrade in parallel."""
_SAMPLE_INTERVAL = 10.0
"""Seconds between process samples. Only wall time matters here, and sampling competes for CPU."""


def measure_upgrade(nodes: int) -> UpgradeResult:
    """Create a cluster and measure its upgrade to the next Talos release."""
    with bench_lab(nodes) as stage:
        stage.set_up()
        stage.topology["versions"]["talos"] = NEXT_TALOS
        stage.topology["rollout"] = {"workersAtOnce": WORKERS_AT_ONCE}
        stage.rewrite()
        before = len(read(stage.run.journal))
        cost = stage.up()
        entries = read(stage.run.journal)[before:]
        speed = float(stage.run.settings()["speed"])
        return UpgradeResult(nodes, cost.wall, upgrade_path_seconds(entries, speed), speed)


def measure_status(nodes: int, rounds: int) -> StatusResult:
    """Create a cluster and measure the median time of `talos-stacks status`."""
    with bench_lab(nodes) as stage:
        stage.set_up()
        return StatusResult(nodes, wall([_status(stage) for _ in range(rounds)]))


def _status(stage: BenchLab) -> Cost:
    command = [sys.executable, "-m", "talos_stacks.cli", "status", "--project", str(stage.project), "--stack", STACK]
    return processes.run(
        wrap_command(stage.run, command), stage.environment() | {"PYTHONPATH": str(ROOT)}, interval=_SAMPLE_INTERVAL
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run both benchmarks and update the document."""
    parser = argparse.ArgumentParser(prog="tools.bench.day_two", description=__doc__)
    parser.add_argument("--upgrade", type=int, default=50, metavar="NODES")
    parser.add_argument("--status", type=int, default=200, metavar="NODES")
    parser.add_argument("--rounds", type=int, default=5, help="status calls per median (default: 5)")
    parser.add_argument("--output", type=Path, default=DOCUMENT, help="the Markdown file to update")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwind, so that the lab is stopped
    upgrade, status = measure_upgrade(options.upgrade), measure_status(options.status, options.rounds)
    sys.stdout.write(f"{write(upgrade, status, options.output)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
