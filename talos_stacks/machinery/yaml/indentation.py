"""Diagnose indentation errors, which the YAML parser reports only in terms of its internal state."""

_TAB = "the line is indented with a tab, but YAML allows only spaces"
_MISALIGNED = "the indentation does not match the lines above"


def indentation_error(text: str, line: int | None) -> str | None:
    """Describe the indentation error on a line (starting at 1), or return None if the indentation is fine."""
    rows = text.split("\n")
    if line is None or line > len(rows):
        return None
    row = rows[line - 1]
    if "\t" in row[: len(row) - len(row.lstrip())]:
        return _TAB
    return (
        None if _is_aligned(row, [previous for previous in rows[: line - 1] if _has_content(previous)]) else _MISALIGNED
    )


def _is_aligned(row: str, above: list[str]) -> bool:
    """Return whether a row is nested under an open key, or aligned with one of the open levels."""
    indent = _indent(row)
    if not row.strip() or not above or indent == _indent(above[-1]):
        return True
    if indent > max(_levels(above[-1])):
        return above[-1].rstrip().endswith((":", "-", "|", ">", ",", "{", "["))
    lowest = indent + 1
    for previous in reversed(above):  # search upward for the level that the row belongs to
        if indent in _levels(previous) and _indent(previous) < lowest:
            return True
        if _indent(previous) < indent:
            return False
    return False


def _levels(row: str) -> set[int]:
    """Return the columns at which a sibling of a row can start. Each list marker in the row adds one."""
    levels = {_indent(row)}
    rest = row.lstrip()
    while rest.startswith("- "):
        rest = rest[1:].lstrip()
        levels.add(len(row) - len(rest))
    return levels


def _indent(row: str) -> int:
    return len(row) - len(row.lstrip(" "))


def _has_content(row: str) -> bool:
    return bool(row.strip()) and not row.lstrip().startswith("#")
