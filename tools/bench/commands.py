"""Measure the fixed CPU time of everyday commands, in this checkout and in an earlier revision."""

import statistics
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from talos_stacks.project.revisions import tree
from tools import ROOT
from tools.bench import topologies
from tools.bench.day_two_results import CommandsResult
from tools.bench.sections import version_of
from tools.bench.stage import BenchLab, lab_of
from tools.bench.topologies import STACK

_NODES = 5
_OWN = (sys.executable, "-P", "-m", "talos_stacks.cli")
_UP = (*_OWN, "up", "--yes", "--stack", STACK)
_HELP = (*_OWN, "--help")
_PLAIN = f"plain `pulumi preview` of {_NODES} nodes without changes"
_AGAINST_PLAIN = {
    "`talos-stacks preview` of the same": (*_OWN, "preview", "--stack", STACK),
    "`talos-stacks up` of the same": _UP,
}
_COMMANDS = {
    _PLAIN: ("pulumi", "preview", "--non-interactive", "--stack", STACK),
    **_AGAINST_PLAIN,
    "`talos-stacks --help`": _HELP,
}


def measure_commands(rounds: int, revision: str | None = None) -> CommandsResult:
    """Return each command's median CPU seconds. Commands and checkouts take turns, so that all meet the same load."""
    with ExitStack() as cleanup:
        checkouts, version = [ROOT], ""
        if revision:
            checkouts.append(cleanup.enter_context(tree(ROOT, revision)))
            version = version_of(checkouts[1])
        labs = [cleanup.enter_context(_running_cluster(checkout, number)) for number, checkout in enumerate(checkouts)]
        turns: dict[str, list[list[float]]] = {title: [] for title in _COMMANDS}
        for _ in range(rounds):
            for title, command in _COMMANDS.items():
                turns[title].append([lab.cpu_seconds(*command) for lab in labs])
    seconds = {title: [*map(statistics.median, zip(*runs, strict=True))] for title, runs in turns.items()}
    return CommandsResult(seconds, version, dict.fromkeys(_AGAINST_PLAIN, seconds[_PLAIN][0]))


@contextmanager
def _running_cluster(checkout: Path, number: int) -> Iterator[BenchLab]:
    """Start a checkout's own lab, and let its own program create the cluster. That also caches its bytecode."""
    with lab_of(topologies.cluster(_NODES, number), checkout=checkout) as lab:
        lab.cpu_seconds(*_UP)
        lab.cpu_seconds(*_HELP)
        yield lab
