"""Read the guarantees and the README's promises, with their tests, from docs/maintainers/guarantees.md."""

import re
from dataclasses import dataclass

from tests.checkout import ROOT

PAGE = ROOT / "docs/maintainers/guarantees.md"
_CITATION = re.compile(r"`([^`]+::[^`]+)`")


@dataclass(frozen=True)
class Row:
    """A guarantee or a claim, with the ids of its tests."""

    section: str
    text: str
    every_run: tuple[str, ...]
    later: tuple[str, ...]


def read_rows(markdown: str) -> list[Row]:
    """Return the rows of all tables, without their headers."""
    rows = []
    section = ""
    is_table_body = False
    for line in markdown.splitlines():
        if line.startswith("## "):
            section = line.removeprefix("## ")
        if not line.startswith("|"):
            is_table_body = False
        elif is_table_body:
            text, every_run, later = line.strip().removeprefix("|").removesuffix("|").split("|")
            rows.append(Row(section, text.strip(), _test_ids(every_run), _test_ids(later)))
        elif line.startswith("| ---"):
            is_table_body = True
    return rows


def _test_ids(cell: str) -> tuple[str, ...]:
    return tuple(f"tests/{citation}" for citation in _CITATION.findall(cell))


ROWS = read_rows(PAGE.read_text())
EVERY_RUN = frozenset(test for row in ROWS for test in row.every_run)
"""The test functions that every CI run selects, apart from their cases with the marker ``exhaustive``."""
