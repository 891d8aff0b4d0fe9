"""Format rows as a text table."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.cli.output.terminal import colorize


def format_table(rows: Sequence[Mapping[str, str]]) -> Iterator[str]:
    """Yield a header line made from the rows' keys, then one line per row."""
    if not rows:
        return
    widths = {name: max(len(heading(name)), *(len(row[name]) for row in rows)) for name in rows[0]}
    yield colorize("  ".join(heading(name).ljust(width) for name, width in widths.items()).rstrip(), "bold")
    for row in rows:
        yield "  ".join(row[name].ljust(width) for name, width in widths.items()).rstrip()


def heading(name: str) -> str:
    """Return the column heading for a key: DB SIZE for dbSize."""
    return re.sub(r"(?=[A-Z])", " ", name).upper()


def format_cell(value: Any) -> str:
    """Format a value for a table cell."""
    if value is None:
        return "unknown"
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)
