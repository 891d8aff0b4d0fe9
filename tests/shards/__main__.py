"""List or run the shards. The Makefile calls this as ``python -m tests.shards``."""

import argparse
import json
import os
import shlex
import subprocess
import sys
from collections.abc import Sequence

from pytest import ExitCode

from tests.shards.cutting import Shard, cut, expected_seconds
from tests.suites import BUILDS_KUBERNETES, parts_in_shards


def parser(count: int) -> argparse.ArgumentParser:
    def number(text: str) -> int:
        if not text.isdecimal() or not 1 <= int(text) <= count:
            raise argparse.ArgumentTypeError(f'there is no shard "{text}"; choose from 1 to {count}')
        return int(text)

    result = argparse.ArgumentParser(prog="python -m tests.shards")
    commands = result.add_subparsers(dest="command", required=True)
    commands.add_parser("numbers", help="print the numbers of the shards as JSON")
    listing = commands.add_parser("list", help="print the shards, or the files of one")
    listing.add_argument("--shard", type=number)
    run = commands.add_parser("run", help="run the next shard")
    run.add_argument("--shard", type=number, help="run this shard instead")
    run.add_argument("--all", action="store_true", help="run all shards instead")
    run.add_argument("--pytest", type=shlex.split, required=True, help="the pytest command")
    run.add_argument("--report", required=True, help="write the JUnit reports to REPORT-NUMBER.xml")
    return result


def next_shard(count: int) -> int:
    """Return the shard whose turn it is, by a counter that every machine knows and that a retry does not change."""
    counter = os.environ.get("GITHUB_RUN_NUMBER")
    if not counter:
        commits = subprocess.run(["git", "rev-list", "--count", "HEAD"], capture_output=True, text=True)
        counter = commits.stdout or 0
    return int(counter) % count + 1


def describe(shard: Shard) -> str:
    others = f" and {len(shard) - 1} more" if len(shard) > 1 else ""
    return f"{shard[0]}{others}; about {expected_seconds(shard) / 60:.0f} min"


def run_shard(shard: Shard, pytest: Sequence[str]) -> bool:
    """Run a shard with a pytest command, and return whether it passed."""
    files = [piece.part.file for piece in shard]
    options = ["-p", "tests.shards.slicing"]
    options += [f"--slice={piece.part.file}:{piece.number}:{piece.count}" for piece in shard]
    if shard[0].part.is_exhaustive:
        options += ["-m", "exhaustive"]
        # A build inside the test would count against its timeouts.
        if any(file in BUILDS_KUBERNETES for file in files):
            subprocess.run([sys.executable, "-m", "talos_stacks.simulator.tools.kubernetes"], check=True)
    # A slice is empty if its file's tests stay together in another one.
    return subprocess.run([*pytest, *options, *files]).returncode in (ExitCode.OK, ExitCode.NO_TESTS_COLLECTED)


def main(arguments: Sequence[str]) -> int:
    shards = cut(parts_in_shards())
    options = parser(len(shards)).parse_args(arguments)
    numbers = list(range(1, len(shards) + 1))
    next_number = next_shard(len(shards))
    if options.command == "numbers":
        _print(json.dumps(numbers))
    elif options.command == "list" and options.shard:
        for piece in shards[options.shard - 1]:
            _print(describe([piece]))
    elif options.command == "list":
        for number, shard in enumerate(shards, 1):
            _print(f"{'next' if number == next_number else '':4} {number:2}: {describe(shard)}")
    else:
        return _run(shards, numbers if options.all else [options.shard or next_number], options)
    return 0


def _run(shards: Sequence[Shard], numbers: Sequence[int], options: argparse.Namespace) -> int:
    failed = []
    for number in numbers:
        shard = shards[number - 1]
        _print(f"==> shard {number} of {len(shards)}: {describe(shard)}")
        if not run_shard(shard, [*options.pytest, f"--junit-xml={options.report}-{number}.xml"]):
            failed.append(number)
    for number in failed:
        _print(f"==> shard {number} failed; run it again with `make test-shard SHARD={number}`")
    return 1 if failed else 0


def _print(line: str) -> None:
    print(line, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
