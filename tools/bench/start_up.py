"""Compare the help of each command, and a completion, with a Python that does nothing."""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from talos_stacks.cli.main import COMPLETION_VARIABLE
from tools import ROOT
from tools.bench.day_two_report import write
from tools.bench.day_two_results import Rows
from tools.bench.sections import DOCUMENT
from tools.docs.help_text import all_commands

_PROGRAM = str(Path(sys.executable).with_name("talos-stacks"))
_COMPLETION = {COMPLETION_VARIABLE: "bash_complete", "COMP_WORDS": "talos-stacks up --stack", "COMP_CWORD": "3"}


@dataclass(frozen=True)
class Pair:
    """The median seconds of a command, and of the `python -c pass` that ran before each of its runs."""

    seconds: float
    baseline: float

    @property
    def ratio(self) -> float:
        return self.seconds / self.baseline

    def describe(self) -> str:
        return f"{self.seconds * 1000:.0f} ms, **{self.ratio:.1f}** times the {self.baseline * 1000:.0f} ms of Python"


@dataclass(frozen=True)
class StartUpResult:
    helps: Mapping[str, Pair]
    completion: Pair

    def rows(self) -> Rows:
        names = sorted(self.helps, key=lambda name: self.helps[name].ratio)
        yield f"`--help`, the median of {len(names)} commands", self.helps[names[len(names) // 2]].describe()
        yield f"`{names[-1]} --help`, the slowest", self.helps[names[-1]].describe()
        yield "the completion of `up --stack`", self.completion.describe()


def measure(rounds: int) -> StartUpResult:
    names = (ctx.command_path for ctx in all_commands())
    helps = {name: _pair(rounds, [*name.split()[1:], "--help"], {}) for name in names}
    return StartUpResult(helps, _pair(rounds, [], _COMPLETION))


def _pair(rounds: int, arguments: Sequence[str], variables: Mapping[str, str]) -> Pair:
    own, baseline = [], []
    for _ in range(rounds):
        baseline.append(_time([sys.executable, "-c", "pass"], {}))
        own.append(_time([_PROGRAM, *arguments], variables))
    return Pair(median(own), median(baseline))


def _time(command: Sequence[str], variables: Mapping[str, str]) -> float:
    start = time.perf_counter()
    subprocess.run(command, cwd=ROOT, env={**os.environ, **variables}, stdout=subprocess.DEVNULL, check=True)
    return time.perf_counter() - start


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark and update the document."""
    parser = argparse.ArgumentParser(prog="tools.bench.start_up", description=__doc__)
    parser.add_argument("--rounds", type=int, default=7, help="runs per median (default: 7)")
    parser.add_argument("--output", type=Path, default=DOCUMENT, help="the Markdown file to update")
    options = parser.parse_args(arguments)
    sys.stdout.write(f"{write('start-up', measure(options.rounds), options.output)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
