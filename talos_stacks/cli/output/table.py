"""Format rows as a text table."""

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.cli.output.terminal import colorize
from talos_stacks.core.console.wrapping import terminal_size
from talos_stacks.core.secrets.masking import mask

_GAP = "  "


def format_table(rows: Sequence[Mapping[str, str]]) -> Iterator[str]:
    """Yield a header line made from the rows' keys, then one line per row.

    The columns that do not fit a terminal follow in another table, which repeats the first column.
    """
    if not rows:
        return
    rows = [{name: mask(cell) for name, cell in row.items()} for row in rows]  # or a width would tell a secret's length
    widths = {name: max(len(heading(name)), *(len(row[name]) for row in rows)) for name in rows[0]}
    for index, names in enumerate(_fit_columns(widths)):
        if index:
            yield ""
        yield colorize(_GAP.join(heading(name).ljust(widths[name]) for name in names).rstrip(), "bold")
        for row in rows:
            yield _GAP.join(row[name].ljust(widths[name]) for name in names).rstrip()


def _fit_columns(widths: Mapping[str, int]) -> list[list[str]]:
    """Return the columns of each table. A pipe gets whole rows, which scripts can search."""
    if not sys.stdout.isatty():
        return [list(widths)]
    limit, _ = terminal_size(sys.stdout)
    first, *others = widths
    tables = [[first]]
    for name in others:
        used = sum(widths[column] + len(_GAP) for column in tables[-1])
        if used + widths[name] > limit and len(tables[-1]) > 1:
            tables.append([first])
        tables[-1].append(name)
    return tables


def heading(name: str) -> str:
    """Return the column heading for a key: DB SIZE for dbSize."""
    return re.sub(r"(?=[A-Z])", " ", name).upper()


def format_cell(value: Any) -> str:
    """Format a value for a table cell."""
    if value is None:
        return "unknown"
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)
