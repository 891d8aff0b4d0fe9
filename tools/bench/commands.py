"""Measure the fixed CPU time of everyday commands, in this checkout and in an earlier revision."""

import json
import statistics
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from talos_stacks.cli.project.revisions import tree
from tools import ROOT
from tools.bench import cpu_time, topologies
from tools.bench.day_two_results import CommandsResult
from tools.bench.stage import BenchLab
from tools.bench.topologies import STACK

_NODES = 5
_UP = ("up", "--yes", "--stack", STACK)
_COMMANDS = {
    f"`up` of {_NODES} nodes without changes": _UP,
    "`preview` of the same": ("preview", "--stack", STACK),
    "`--help`": ("--help",),
}


def measure_commands(rounds: int, revision: str | None = None) -> CommandsResult:
    """Return the median CPU seconds of each command. The checkouts take turns, so that both meet the same load."""
    with ExitStack() as cleanup:
        checkouts, version = [ROOT], ""
        if revision:
            checkouts.append(cleanup.enter_context(tree(ROOT, revision)))
            version = tomllib.loads((checkouts[1] / "pyproject.toml").read_text())["project"]["version"]
        labs = [cleanup.enter_context(_running_cluster(checkout, number)) for number, checkout in enumerate(checkouts)]
        seconds = {}
        for title, arguments in _COMMANDS.items():
            turns = [[_cpu_seconds(lab, *arguments) for lab in labs] for _ in range(rounds)]
            seconds[title] = [statistics.median(times) for times in zip(*turns, strict=True)]
    return CommandsResult(seconds, version)


@contextmanager
def _running_cluster(checkout: Path, number: int) -> Iterator[BenchLab]:
    """Start a checkout's own lab, and let its own program create the cluster. That also caches its bytecode."""
    # Where network namespaces are not allowed, two labs can run at once only with different addresses.
    topology = json.loads(json.dumps(topologies.cluster(_NODES)).replace("127.20.", f"127.{20 + number}."))
    with tempfile.TemporaryDirectory(prefix="talos-stacks-bench-") as folder:
        lab = BenchLab(Path(folder), topology, checkout=checkout)
        lab.start()
        try:
            _cpu_seconds(lab, *_UP)
            _cpu_seconds(lab, "--help")
            yield lab
        finally:
            lab.down()


def _cpu_seconds(lab: BenchLab, *arguments: str) -> float:
    """Return the CPU time of a command with Pulumi and its plugins, but without the simulator."""
    command = [sys.executable, "-P", "-m", "talos_stacks.cli", *arguments]
    return float(lab.output_of(sys.executable, "-P", cpu_time.__file__, *command).split()[-1])
