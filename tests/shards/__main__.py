"""List or run the shards. The Makefile calls this as ``python -m tests.shards``."""

import argparse
import json
import math
import shlex
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from tests.checkout import ROOT
from tests.shards.base_commit import starting_point
from tests.shards.cutting import Shard, cut, expected_seconds
from tests.shards.record import Record
from tests.shards.running import run_shard
from tests.suites import parts_in_shards


def parser(count: int) -> argparse.ArgumentParser:
    def number(text: str) -> int:
        if not text.isdecimal() or not 1 <= int(text) <= count:
            raise argparse.ArgumentTypeError(f'there is no shard "{text}"; choose from 1 to {count}')
        return int(text)

    result = argparse.ArgumentParser(prog="python -m tests.shards")
    commands = result.add_subparsers(dest="command", required=True)
    commands.add_parser("numbers", help="print the numbers of the shards as JSON")
    listing = commands.add_parser("list", help="print the shards, or the files of one, with their last pass")
    listing.add_argument("--shard", type=number)
    run = commands.add_parser("run", help="run the next shard")
    run.add_argument("--shard", type=number, help="run this shard instead")
    run.add_argument("--all", action="store_true", help="run all shards instead")
    run.add_argument("--deadline", type=float, default=math.inf, help="start no file after this Unix time")
    run.add_argument("--pytest", type=shlex.split, required=True, help="the pytest command")
    run.add_argument("--report", required=True, help="write the JUnit reports to REPORT-NUMBER.xml")
    return result


def describe(shard: Shard, record: Record) -> str:
    oldest = min(record[part].last_pass for part in shard)
    last_pass = f"{datetime.fromtimestamp(oldest, UTC):%Y-%m-%d %H:%M} UTC" if oldest else "never"
    files = shard[0].file if len(shard) == 1 else f"{len(shard)} files from {shard[0].file} to {shard[-1].file}"
    kind = "the exhaustive tests of " if shard[0].is_exhaustive else ""
    failure = ", and failed since" if record.has_failed(shard) else ""
    return f"{kind}{files}; about {expected_seconds(shard) / 60:.0f} min; last passed {last_pass}{failure}"


def main(arguments: Sequence[str]) -> int:
    shards, record = cut(parts_in_shards()), Record()
    options = parser(len(shards)).parse_args(arguments)
    numbers = list(range(1, len(shards) + 1))
    next_number = record.next_shard(shards, starting_point(ROOT)) + 1
    if options.command == "numbers":
        _print(json.dumps(numbers))
    elif options.command == "list" and options.shard:
        for part in shards[options.shard - 1]:
            _print(describe([part], record))
    elif options.command == "list":
        for number, shard in enumerate(shards, 1):
            _print(f"{'next' if number == next_number else '':4} {number:2}: {describe(shard, record)}")
    else:
        return _run(shards, numbers if options.all else [options.shard or next_number], options)
    return 0


def _run(shards: Sequence[Shard], numbers: Sequence[int], options: argparse.Namespace) -> int:
    failed = []
    for number in numbers:
        shard = shards[number - 1]
        _print(f"==> shard {number} of {len(shards)}: {describe(shard, Record())}")
        if not run_shard(shard, options.pytest, Path(f"{options.report}-{number}.xml"), options.deadline):
            failed.append(number)
    for number in failed:
        _print(f"==> shard {number} failed; run it again with `make test-shard SHARD={number}`")
    return 1 if failed else 0


def _print(line: str) -> None:
    print(line, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
