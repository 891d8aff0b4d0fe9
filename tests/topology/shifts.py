"""Shift the keys of a stack file one level in and out."""

import re
from collections.abc import Iterator


def _indent(row: str) -> int:
    return len(row) - len(row.lstrip(" "))


def shifted_keys(text: str) -> Iterator[tuple[int, str]]:
    """Yield each key's line, and the file with that key and its value indented two spaces more or less."""
    rows = text.splitlines()
    for index, row in enumerate(rows):
        if not re.match(r" *[\w\"][^#]*?:( |$)", row):
            continue
        end = index + 1
        while end < len(rows) and (
            _indent(rows[end]) > _indent(row)
            or rows[end].lstrip()[:1] in ("", "#")
            or rows[end].startswith(" " * _indent(row) + "- ")
        ):
            end += 1
        for shift in (2, -2) if _indent(row) else (2,):
            moved = (" " * (_indent(line) + shift) + line.lstrip(" ") for line in rows[index:end])
            yield index + 1, "\n".join([*rows[:index], *moved, *rows[end:], ""])
