"""Compare `status --all` and `preview --all` for many one-node clusters with the same command for one of them."""

import argparse
import signal
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from talos_stacks.simulator.lab.exec import wrap_command
from tools.bench import processes, topologies
from tools.bench.day_two_report import write
from tools.bench.day_two_results import Rows
from tools.bench.sections import DOCUMENT
from tools.bench.stage import BenchLab

COMMANDS = ("preview", "status")
_CREATIONS_AT_ONCE = 3
_SAMPLE_INTERVAL = 60.0  # seconds; only the wall time is used


@dataclass(frozen=True)
class ManyClustersResult:
    """The median seconds of each command, for one cluster and for all."""

    clusters: int
    seconds: Mapping[str, tuple[float, float]]

    def rows(self) -> Rows:
        """Yield the rows of the table."""
        for command, (one, many) in self.seconds.items():
            yield f"`{command}` of one cluster", f"{one:.2f} s"
            yield f"`{command} --all` of {self.clusters} clusters", f"{many:.2f} s, **{many / one:.1f} times**"


def measure(clusters: int, rounds: int) -> ManyClustersResult:
    """Alternate between one cluster and all, so that background load affects both. Each run must find all healthy."""
    seconds = {}
    with _deployed_clusters(clusters) as stage:
        for command in COMMANDS:
            words, one, many = ("talos-stacks", command, "--project", str(stage.project)), [], []
            for _ in range(rounds):
                one.append(_time(stage, *words, "--stack", topologies.STACK))
                many.append(_time(stage, *words, "--all"))
            seconds[command] = median(one), median(many)
    return ManyClustersResult(clusters, seconds)


@contextmanager
def _deployed_clusters(count: int) -> Iterator[BenchLab]:
    first, *others = (topologies.single_node_cluster(number) for number in range(1, count + 1))
    names = [topology["name"] for topology in (first, *others)]
    with tempfile.TemporaryDirectory(prefix="talos-stacks-bench-") as folder:
        stage = BenchLab(Path(folder), first)
        for topology in others:
            topologies.write_stack(stage.project, topology, topology["name"])
        try:
            stage.add(names[1:])
            with ThreadPoolExecutor(_CREATIONS_AT_ONCE) as pool:
                list(pool.map(lambda name: _time(stage, "pulumi", "up", "--yes", "-f", "--stack", name), names))
            yield stage
        finally:
            stage.down()


def _time(stage: BenchLab, *command: str) -> float:
    return processes.run(wrap_command(stage.run, command), stage.environment(), interval=_SAMPLE_INTERVAL).wall


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark and update the document."""
    parser = argparse.ArgumentParser(prog="tools.bench.many_clusters", description=__doc__)
    parser.add_argument("--clusters", type=int, choices=range(2, 101), default=9, metavar="N", help="default: 9")
    parser.add_argument("--rounds", type=int, default=3, help="runs per median (default: 3)")
    parser.add_argument("--output", type=Path, default=DOCUMENT, help="the Markdown file to update")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwind, so that the lab is stopped
    sys.stdout.write(f"{write('many clusters', measure(options.clusters, options.rounds), options.output)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
