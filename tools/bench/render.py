"""Benchmark `talos-stacks render` against talhelper, and `talos-stacks check` against an earlier revision.

The clusters are the prod stack with more workers: three zones, bonds, VLANs, volumes and a firewall, or about seventeen
patches per node. The programs of a pair alternate, so that load affects them equally. Nothing uses the network.
"""

import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.machinery.releases.compatibility import DEFAULT_VERSIONS
from talos_stacks.project.revisions import tree
from tools import ROOT
from tools.bench import render_report
from tools.bench.render_projects import TALHELPER_VERSIONS, cluster, write_project, write_talhelper_project
from tools.bench.render_report import CHECK_NODES, RENDER_NODES, Comparison, Usage
from tools.bench.sections import DOCUMENT, version_of
from tools.bench.topologies import STACK

_PARTS = ("render", "check")
_KILOBYTES_PER_MEGABYTE = 1000


class CommandError(Exception):
    """A measured command failed."""


@dataclass(frozen=True)
class _Command:
    arguments: tuple[str | Path, ...]
    folder: Path
    output: Path | None = None
    """Removed before each run, so that every run writes all files."""

    def run(self) -> Usage:
        """Run the command with an empty PATH, on which `talos-stacks` finds no talosctl. Raises CommandError."""
        if self.output:
            shutil.rmtree(self.output, ignore_errors=True)
        start = time.perf_counter()
        with subprocess.Popen(
            self.arguments,
            cwd=self.folder,
            env={"PATH": ""},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            printed = process.stdout.read() if process.stdout else ""
            _, status, usage = os.wait4(process.pid, 0)
        if status:
            raise CommandError(f"{' '.join(map(str, self.arguments))} failed:\n{printed}")
        cpu = usage.ru_utime + usage.ru_stime
        return Usage(time.perf_counter() - start, cpu, usage.ru_maxrss / _KILOBYTES_PER_MEGABYTE)


def _talos_stacks(checkout: Path, project: Path, command: str, topology: dict[str, Any]) -> _Command:
    """Write a project, and return a command for it that runs the code of a checkout."""
    if not (checkout / "talos_stacks/cli").is_dir():
        raise CommandError("the revision has no talos_stacks/cli; choose a later one")
    write_project(project, checkout, topology)
    program = (sys.executable, "-m", "talos_stacks.cli")
    _Command((*program, "check", "--list"), checkout).run()  # compiles the modules
    return _Command((*program, command, "--project", project, "--stack", STACK), checkout, project / "out")


def _medians(commands: Sequence[_Command], rounds: int) -> list[Usage]:
    runs = [[command.run() for command in commands] for _ in range(rounds)]
    return [Usage(*map(statistics.median, zip(*usages, strict=True))) for usages in zip(*runs, strict=True)]


def measure_render(folder: Path, nodes: int, talhelper: str, rounds: int) -> Comparison:
    """Measure `render` and `talhelper genconfig` on the same patches."""
    project = folder / f"talhelper-{nodes}"
    topology = cluster(nodes, TALHELPER_VERSIONS)
    write_talhelper_project(project, topology)
    theirs = _Command((talhelper, "genconfig", "--offline-mode", "--no-gitignore"), project, project / "clusterconfig")
    ours = _talos_stacks(ROOT, folder / f"render-{nodes}", "render", topology)
    return Comparison(nodes, *_medians((ours, theirs), rounds))


def measure_check(folder: Path, nodes: int, baseline: Path | None, rounds: int) -> Comparison:
    """Measure `check` of this checkout, and of the checkout ``baseline`` if there is one."""
    commands = [
        _talos_stacks(checkout, folder / f"check-{nodes}-{number}", "check", cluster(nodes, DEFAULT_VERSIONS))
        for number, checkout in enumerate([ROOT, baseline] if baseline else [ROOT])
    ]
    return Comparison(nodes, *_medians(commands, rounds))


def _measure(part: str, options: argparse.Namespace, folder: Path) -> str:
    if part == "check":
        rounds = options.rounds or 1
        with tree(ROOT, options.against) if options.against else contextlib.nullcontext() as baseline:
            results = [measure_check(folder, nodes, baseline, rounds) for nodes in options.nodes or [CHECK_NODES]]
            version = version_of(baseline) if baseline else None
        return render_report.check_table(results, version, rounds)
    talhelper = shutil.which(options.talhelper)
    if talhelper is None:
        raise CommandError(f"cannot find {options.talhelper}; run `make bench`, which builds it, or use --talhelper")
    talhelper, rounds = str(Path(talhelper).resolve()), options.rounds or 5
    results = [measure_render(folder, nodes, talhelper, rounds) for nodes in options.nodes or RENDER_NODES]
    version = subprocess.run([talhelper, "--version"], capture_output=True, text=True, check=False).stdout.split()[-1]
    return render_report.render_table(results, version, rounds)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure, and print the results. Return 1 if a command fails."""
    parser = _parser()
    options = parser.parse_args(arguments)
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    if any(nodes <= 3 for nodes in options.nodes):
        parser.error("a cluster needs at least 4 nodes")
    for part in [options.only] if options.only else _PARTS:
        try:
            with tempfile.TemporaryDirectory() as folder:
                table = _measure(part, options, Path(folder))
        except (CommandError, CliError) as error:
            sys.stderr.write(f"{error}\n")
            return 1
        sys.stdout.write(f"{table}\n\n")
        if options.write:
            render_report.write(part, table, DOCUMENT)
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="tools.bench.render", description=__doc__)
    parser.add_argument("nodes", nargs="*", type=int, help="cluster sizes (default: those in the manual)")
    parser.add_argument("--only", choices=_PARTS, help="measure one command")
    parser.add_argument("--talhelper", default="talhelper", metavar="FILE", help="the program (default: on PATH)")
    parser.add_argument("--against", metavar="REVISION", help="also measure `check` of this Git revision")
    parser.add_argument("--rounds", type=int, help="runs of each program (default: 5 for render, 1 for check)")
    parser.add_argument("--write", action="store_true", help="write the tables to tools/bench/README.md")
    return parser


if __name__ == "__main__":
    sys.exit(main())
