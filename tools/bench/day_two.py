"""``python -m tools.bench.day_two``: an upgrade of a cluster against its machines' own time, and a look at a larger one."""

import argparse
import signal
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.simulator.exec import entering
from talos_stacks.simulator.journal import read
from tools import ROOT
from tools.bench import processes
from tools.bench.chain import upgrading
from tools.bench.day_two_report import write
from tools.bench.measurements import wall
from tools.bench.processes import Cost
from tools.bench.stage import Stage, staged
from tools.bench.topologies import STACK

NEXT = "v1.13.10"
"""The patch release after the one that a generated cluster begins with."""
AT_ONCE = 5
"""Workers that change at the same time."""
_PACE = 10.0
"""Seconds between samples of processes: only wall time counts here, and a sample takes a core from the work."""


@dataclass(frozen=True)
class Upgrade:
    """How long an upgrade took, and the longest chain of its machines' waits, both in seconds.

    ``speed`` is how many times as fast as real ones its machines were.
    """

    nodes: int
    wall: float
    machines: float
    speed: float

    @property
    def ratio(self) -> float:
        """How many times its machines' own time it took."""
        return self.wall / self.machines


@dataclass(frozen=True)
class Look:
    """How long ``talos-stacks status`` took, in seconds."""

    nodes: int
    wall: float


def upgrade(nodes: int) -> Upgrade:
    """Bring a cluster up, then to the next Talos."""
    with staged(nodes, _PACE) as stage:
        stage.up()
        stage.topology["versions"]["talos"] = NEXT
        stage.topology["rollout"] = {"workersAtOnce": AT_ONCE}
        stage.rewrite()
        before = len(read(stage.run.journal))
        took = stage.up()
        entries = read(stage.run.journal)[before:]
        speed = float(stage.run.settings()["speed"])
        return Upgrade(nodes, took.wall, upgrading(entries, speed), speed)


def look(nodes: int, rounds: int) -> Look:
    """Bring a cluster up and ask all of it how it is; the median counts."""
    with staged(nodes, _PACE) as stage:
        stage.up()
        return Look(nodes, wall([_status(stage) for _ in range(rounds)]))


def _status(stage: Stage) -> Cost:
    command = [sys.executable, "-m", "talos_stacks.cli", "status", "--project", str(stage.project), "--stack", STACK]
    return processes.run(entering(stage.run, command), stage.environment() | {"PYTHONPATH": str(ROOT)}, pace=_PACE)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure both, and put them into the document."""
    parser = argparse.ArgumentParser(prog="tools.bench.day_two", description=__doc__)
    parser.add_argument("--upgrade", type=int, default=50, metavar="NODES")
    parser.add_argument("--status", type=int, default=200, metavar="NODES")
    parser.add_argument("--rounds", type=int, default=5, help="looks; their median counts (default: 5)")
    parser.add_argument("--output", type=Path, default=ROOT / "docs" / "benchmarks.md")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that labs are taken down
    upgraded, looked = upgrade(options.upgrade), look(options.status, options.rounds)
    sys.stdout.write(f"{write(upgraded, looked, options.output)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
