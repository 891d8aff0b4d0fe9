"""Format a preview as a merge request comment."""

from collections.abc import Iterator, Sequence

from talos_stacks.cli.preview.changes import Preview, ValueChange
from talos_stacks.cli.preview.text import format_nodes, sections
from talos_stacks.findings import plural

_MAX_LENGTH = 60_000
"""The length in characters at which the comment is truncated. GitHub's limit is 65,536."""


def lines(preview: Preview) -> Iterator[str]:
    """Yield the comment's lines. The first is a marker that lets a later run find the comment."""
    yield _marker(preview.stack)
    yield f"### {preview.stack}: {_summary(preview)}"
    yield ""
    length, fenced = 0, False
    for line in (line for part in _body(preview) for line in part.split("\n")):
        length += len(line) + 1
        if length > _MAX_LENGTH:
            # The blank line keeps the note from becoming a row of a truncated table.
            yield from (
                "```" if fenced else "",
                "",
                "The rest does not fit in a comment; run `talos-stacks preview` to see it.",
            )
            return
        fenced ^= line == "```"
        yield line


def _marker(stack: str) -> str:
    """Return the HTML comment that identifies a stack's comment."""
    return f"<!-- talos-stacks preview {stack} -->"


def _summary(preview: Preview) -> str:
    if preview.errors:
        return f"failed with {plural(len(preview.errors), 'error')}"
    upgrades, changed = (*preview.talos, *preview.kubernetes), (*preview.changed, *preview.edited)
    groups = [change.machines for change in upgrades] + [change.machines for change in changed]
    machines = {name for names in (*groups, preview.joining, preview.rejoining, preview.leaving) for name in names}
    if not preview.has_changes:
        return "no changes"
    return f"changes to {plural(len(machines), 'node')}"


def _body(preview: Preview) -> Iterator[str]:
    for error in preview.errors:
        yield from ("```", error.replace("```", "'''"), "```")
    for warning in preview.warnings:
        yield f"- **warning** {_code(warning)}"
    if preview.warnings:
        yield ""
    for number, (title, rows) in enumerate(sections(preview), 1):
        yield f"{number}. **{title}**"
        yield ""
        if changes := [row for row in rows if isinstance(row, ValueChange)]:
            yield from _table(changes)
        yield from (f"   - {_code(row)}" for row in rows if isinstance(row, str))
        yield ""


def _table(changes: Sequence[ValueChange]) -> Iterator[str]:
    yield "   | change | effect | nodes | source |"
    yield "   | --- | --- | --- | --- |"
    for change in changes:
        cause = _code(change.cause) if change.cause else ""
        yield f"   | {_code(change.text)} | {change.impact.value} | {format_nodes(change.machines)} | {cause} |"


def _code(text: str) -> str:
    """Format text as inline code on one line, safe for use in a table."""
    escaped = " ".join(text.split()).replace("|", "\\|")
    fence = "``" if "`" in escaped else "`"
    space = " " if "`" in escaped else ""
    return f"{fence}{space}{escaped}{space}{fence}"
