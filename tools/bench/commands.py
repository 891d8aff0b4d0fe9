"""Measure the fixed CPU time of everyday commands, in this checkout and in an earlier revision."""

import statistics
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from talos_stacks.cli.project.revisions import tree
from tools import ROOT
from tools.bench import cpu_time, topologies
from tools.bench.day_two_results import CommandsResult
from tools.bench.sections import version_of
from tools.bench.stage import BenchLab, lab_of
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
            version = version_of(checkouts[1])
        labs = [cleanup.enter_context(_running_cluster(checkout, number)) for number, checkout in enumerate(checkouts)]
        seconds = {}
        for title, arguments in _COMMANDS.items():
            turns = [[_cpu_seconds(lab, *arguments) for lab in labs] for _ in range(rounds)]
            seconds[title] = [statistics.median(times) for times in zip(*turns, strict=True)]
    return CommandsResult(seconds, version)


@contextmanager
def _running_cluster(checkout: Path, number: int) -> Iterator[BenchLab]:
    """Start a checkout's own lab, and let its own program create the cluster. That also caches its bytecode."""
    with lab_of(topologies.cluster(_NODES, number), checkout=checkout) as lab:
        _cpu_seconds(lab, *_UP)
        _cpu_seconds(lab, "--help")
        yield lab


def _cpu_seconds(lab: BenchLab, *arguments: str) -> float:
    """Return the CPU time of a command with Pulumi and its plugins, but without the simulator."""
    command = [sys.executable, "-P", "-m", "talos_stacks.cli", *arguments]
    return float(lab.output_of(sys.executable, "-P", cpu_time.__file__, *command).split()[-1])
