"""Format the results of the rendering benchmark."""

import os
import platform
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, override

from tools.bench.sections import replace_section

RENDER_NODES = (13, 200)
CHECK_NODES = 300
"""Each node adds about 300 bytes, and `check` rejects a configuration of more than 128 KiB."""


class Usage(NamedTuple):
    """The wall and CPU time of a process in seconds, and its peak memory in MB."""

    wall: float
    cpu: float
    memory: float

    @override
    def __str__(self) -> str:
        """Return the text for a table cell."""
        return f"{self.wall:.2f} s ({self.cpu:.2f} s CPU, {self.memory:.0f} MB)"


@dataclass(frozen=True)
class Comparison:
    """The usage of this checkout for one cluster size, and that of the program that it is compared with."""

    nodes: int
    ours: Usage
    theirs: Usage | None = None


def render_table(results: Sequence[Comparison], talhelper_version: str, rounds: int) -> str:
    """Return the comparison with talhelper as Markdown."""
    head = ("`talos-stacks render`", f"talhelper {talhelper_version}", "ratio of wall time")
    return _table(head, (_row(result, "wall") for result in results), rounds)


def check_table(results: Sequence[Comparison], version: str | None, rounds: int) -> str:
    """Return the results of `check` as Markdown, compared with an earlier version if there is one."""
    head = ("`talos-stacks check`", *((f"version {version}", "ratio of CPU time") if version else ()))
    return _table(head, (_row(result, "cpu") for result in results), rounds)


def write(part: str, table: str, document: Path) -> None:
    """Replace or append the section for `render` or `check`."""
    replace_section(document, f"<!-- {part}: written by make bench -->", f"<!-- end of {part} -->", table)


def _row(result: Comparison, measure: str) -> tuple[str, ...]:
    if result.theirs is None:
        return f"{result.nodes:,}", str(result.ours)
    ratio = getattr(result.ours, measure) / getattr(result.theirs, measure)
    return f"{result.nodes:,}", str(result.ours), str(result.theirs), f"**{ratio:.2f}**"


def _table(head: Sequence[str], rows: Iterable[Sequence[str]], rounds: int) -> str:
    runs = "one run" if rounds == 1 else f"medians of {rounds}"
    machine = f"Python {platform.python_version()}, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}"
    lines = [("nodes", *head), ("---:",) * (len(head) + 1), *rows]
    return "\n".join([f"{machine}; {runs}.", "", *(f"| {' | '.join(line)} |" for line in lines)])
