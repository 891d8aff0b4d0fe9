"""Divide the test files into fixed groups, for parallel jobs.

As a pytest plugin, it adds ``--group``. As ``python -m tests.groups``, it lists the groups.
"""

import argparse
import json
import sys
import zlib
from functools import cache
from pathlib import Path

from tests.checkout import ROOT

NUMBERS = range(1, 47)
"""Released make targets accept each of these numbers, so there must never be fewer."""


def group_of(file: Path) -> int:
    return NUMBERS[zlib.crc32(file.relative_to(ROOT).as_posix().encode()) % len(NUMBERS)]


@cache
def _all_files() -> list[Path]:
    return sorted((ROOT / "tests").rglob("test_*.py"))


def files_of(group: int) -> list[Path]:
    return [file for file in _all_files() if group_of(file) == group]


def _number(text: str) -> int:
    if not text.isdecimal() or int(text) not in NUMBERS:
        raise argparse.ArgumentTypeError(f'there is no group "{text}"; choose from 1 to {len(NUMBERS)}')
    return int(text)


def pytest_addoption(parser):
    parser.addoption("--group", type=_number, help="collect only the files of this group")


def pytest_ignore_collect(collection_path, config):
    if config.option.group and collection_path.match("test_*.py") and group_of(collection_path) != config.option.group:
        return True
    return None


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.groups")
    parser.add_argument("--group", type=_number, help="list the files of this group")
    parser.add_argument("--json", action="store_true", help="print the numbers of the groups")
    options = parser.parse_args(arguments)
    if options.json:
        lines = [json.dumps(list(NUMBERS))]
    elif options.group:
        lines = [file.relative_to(ROOT) for file in files_of(options.group)]
    else:
        lines = [f"{number:2}: {len(files_of(number))} files" for number in NUMBERS]
    sys.stdout.writelines(f"{line}\n" for line in lines)


if __name__ == "__main__":
    main(sys.argv[1:])
