"""The table of how long each test file takes. ``python -m tests.durations REPORT...`` updates it from JUnit reports."""

import sys
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from statistics import median

from tests.checkout import ROOT
from tests.junit import Case, read_cases

TABLE = ROOT / "tests/durations.txt"
_HEADER = """\
# The seconds that each test file takes on one of three workers on two slow cores. `make durations` updates this table.
# It decides only when a test runs. A file needs no row, and the row of a deleted file is ignored.
# seconds  tests  source    file
"""
_FEWEST_TO_COMPARE = 10
"""How many files must have an old and a new measurement to tell the speed of a machine from a change of the tests."""


@dataclass(frozen=True, order=True)
class Part:
    """Either the exhaustive tests of a file, or its other tests. The two never share a pytest run, or a cluster."""

    file: str
    is_exhaustive: bool = False

    def __str__(self) -> str:
        return f"{self.file} exhaustive" if self.is_exhaustive else self.file


@dataclass(frozen=True)
class Duration:
    seconds: float
    tests: int
    is_estimate: bool = False


def parse_table(text: str) -> dict[Part, Duration]:
    table = {}
    for line in text.splitlines():
        if not line.startswith("#"):
            seconds, tests, source, file, *marker = line.split()
            table[Part(file, bool(marker))] = Duration(float(seconds), int(tests), source == "estimate")
    return table


def format_table(table: Mapping[Part, Duration]) -> str:
    lines = [_HEADER]
    for part, duration in sorted(table.items()):
        source = "estimate" if duration.is_estimate else "measured"
        lines.append(f"{duration.seconds:9.1f}  {duration.tests:5}  {source}  {part}\n")
    return "".join(lines)


@cache
def _committed_table() -> dict[Part, Duration]:
    return parse_table(TABLE.read_text())


def deploys_stack(file: str) -> bool:
    path = ROOT / file
    has_marker = path.is_file() and "pytest.mark.stack" in path.read_text(encoding="utf-8")
    return has_marker or file.startswith("tests/e2e/")


def duration_of(part: Part) -> Duration:
    """Return a part's row. Without one, exhaustive tests and whole stacks count as slow, and all else as quick."""
    if known := _committed_table().get(part):
        return known
    is_slow = part.is_exhaustive or deploys_stack(part.file)
    return Duration(180 if is_slow else 0, 1, is_estimate=True)


def measure(cases: Iterable[Case]) -> dict[Part, Duration]:
    """Return the duration of each part that ran completely and passed. tests/conftest.py records the properties."""
    by_part = defaultdict(dict)
    for case in cases:
        if "tests" in case.properties and not case.has_failed:
            by_part[Part(case.file, "exhaustive" in case.properties)][case.name] = case
    measured = {}
    for part, by_name in by_part.items():
        finished = by_name.values()
        is_complete = all(int(case.properties["tests"]) == len(finished) for case in finished)
        if is_complete and any(case.skip_reason is None for case in finished):
            measured[part] = Duration(sum(case.seconds for case in finished), len(finished))
    return measured


def updated(table: Mapping[Part, Duration], measured: Mapping[Part, Duration]) -> dict[Part, Duration]:
    """Return a table with new measurements, scaled to its machine, so that a faster one moves no file."""
    ratios = []
    for part, new in measured.items():
        old = table.get(part)
        if old and not old.is_estimate and old.seconds >= 1 and new.seconds > 0:
            ratios.append(old.seconds / new.seconds)
    scale = median(ratios) if len(ratios) >= _FEWEST_TO_COMPARE else 1
    rows = {**table, **{part: replace(new, seconds=new.seconds * scale) for part, new in measured.items()}}
    return {part: duration for part, duration in rows.items() if (ROOT / part.file).exists()}


def main(reports: list[Path]) -> None:
    if not reports:
        sys.exit("there is no JUnit report in out/; run `make test` or another suite first")
    oldest_first = sorted(reports, key=lambda report: report.stat().st_mtime)
    measured = measure(case for report in oldest_first for case in read_cases(report))
    TABLE.write_text(format_table(updated(_committed_table(), measured)))
    sys.stdout.write(f"==> updated {len(measured)} rows of {TABLE.relative_to(ROOT)}\n")


if __name__ == "__main__":
    main([Path(argument) for argument in sys.argv[1:]])
