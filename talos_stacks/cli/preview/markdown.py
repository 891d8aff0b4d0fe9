"""A preview as a comment on a merge request."""

from collections.abc import Iterator, Sequence

from talos_stacks.cli.preview.changes import Changed, Preview
from talos_stacks.cli.preview.text import few, steps

LONGEST = 60_000
"""Characters. GitHub takes 65,536 for a comment."""


def lines(found: Preview) -> Iterator[str]:
    """Yield the comment; the first line is how a later run finds it again."""
    yield marker(found.stack)
    yield f"### {found.stack}: {_summary(found)}"
    yield ""
    length, fenced = 0, False
    for line in (line for part in _body(found) for line in part.split("\n")):
        length += len(line) + 1
        if length > LONGEST:
            # After an empty line, or it would be a row of the table that is cut off.
            yield from (
                "```" if fenced else "",
                "",
                "The rest does not fit into a comment: `talos-stacks preview` says it.",
            )
            return
        fenced ^= line == "```"
        yield line


def marker(stack: str) -> str:
    """Return what is in no other comment than that of this stack."""
    return f"<!-- talos-stacks preview {stack} -->"


def _summary(found: Preview) -> str:
    if found.refused:
        return f"refused, {len(found.refused)} {'reason' if len(found.refused) == 1 else 'reasons'}"
    moved, changed = (*found.talos, *found.kubernetes), (*found.changed, *found.edited)
    named = [each.machines for each in moved] + [each.machines for each in changed]
    machines = {name for names in (*named, found.joining, found.again, found.leaving) for name in names}
    if not found.changes_something:
        return "nothing changes"
    return f"{len(machines)} {'machine changes' if len(machines) == 1 else 'machines change'}"


def _body(found: Preview) -> Iterator[str]:
    for refusal in found.refused:
        yield from ("```", refusal.replace("```", "'''"), "```")
    for warning in found.warnings:
        yield f"- **warning** {_code(warning)}"
    if found.warnings:
        yield ""
    for number, (title, rows) in enumerate(steps(found), 1):
        yield f"{number}. **{title}**"
        yield ""
        if changes := [row for row in rows if isinstance(row, Changed)]:
            yield from _table(changes)
        yield from (f"   - {_code(row)}" for row in rows if isinstance(row, str))
        yield ""


def _table(changes: Sequence[Changed]) -> Iterator[str]:
    yield "   | change | what it does | machines | from |"
    yield "   | --- | --- | --- | --- |"
    for each in changes:
        cause = _code(each.cause) if each.cause else ""
        yield f"   | {_code(each.told)} | {each.impact.value} | {few(each.machines)} | {cause} |"


def _code(text: str) -> str:
    """Return text that Markdown shows as it is, on one line, also in a table."""
    plain = " ".join(text.split()).replace("|", "\\|")
    fence = "``" if "`" in plain else "`"
    space = " " if "`" in plain else ""
    return f"{fence}{space}{plain}{space}{fence}"
