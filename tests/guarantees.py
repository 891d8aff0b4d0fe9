"""Read the guarantees and the README's promises, with their tests, from guarantees.yaml."""

from dataclasses import dataclass

import yaml

from tests.checkout import ROOT


@dataclass(frozen=True)
class Row:
    """A guarantee or a claim, with the ids of its tests."""

    section: str
    text: str
    every_run: tuple[str, ...]


def read_rows(text: str) -> list[Row]:
    return [
        Row(section, row["text"], tuple(f"tests/{test}" for test in row["every_run"]))
        for section, rows in yaml.load(text, yaml.CSafeLoader).items()
        for row in rows
    ]


ROWS = read_rows((ROOT / "tests/guarantees.yaml").read_text())
EVERY_RUN = frozenset(test for row in ROWS for test in row.every_run)
"""The test functions that every CI run selects, apart from their cases with the marker ``search``."""
