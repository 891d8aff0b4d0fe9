"""Find the entry that each comment of a project's patch is about."""

import re
from dataclasses import replace

from talos_stacks.findings import Path
from talos_stacks.machinery.yaml.spans import Comments, Span, line_end, line_start, owned_comments

_SEPARATOR = re.compile(r"^---", re.MULTILINE)
_DISABLED = re.compile(r"#( *)(?:- )?[\w./$-]+:(?: +\S+)?\s*")
"""A setting that is commented out. The group is its indentation."""
_COMMENT_LINE = re.compile(r"^[ \t]*(#[^\r\n]*)", re.MULTILINE)


def comments_in(text: str, roots: list[Span], document: int) -> dict[Path, Comments]:
    """Return the comments of each entry of a document.

    A comment belongs to the entry on its line, or else to the next one. If it is indented further than the next one,
    or ends the document, it stays below the entry that it follows.
    """
    root = roots[document]
    found: dict[Path, Comments] = {}
    start = _end_of(text, roots[document - 1]) if document else 0
    previous: Span | None = None
    last_line = -1
    for owner, match in owned_comments(text, roots, document):
        comment, position = match[0].rstrip(), match.start()
        if position < start:
            continue
        old = found.get(owner.path, Comments())
        if owner.head < position and not old.beside:
            found[owner.path] = replace(old, beside=comment)
            continue
        if line_end(text, last_line) != line_start(text, position) or last_line < 0:  # a block stays together
            previous = _entry_before(text, root, owner, position, comment)
        elif previous and _column(text, position) + _indentation(comment) <= _column(text, owner.head):
            previous = None
        last_line = position
        if previous:
            _add_below(found, previous, comment)
        else:
            found[owner.path] = replace(old, above=(*old.above, comment))
    if rest := list(_COMMENT_LINE.finditer(text, line_end(text, root.end), _end_of(text, root))):
        position = rest[0].start(1)
        column = _column(text, position) + _indentation(rest[0][1])
        is_about_entry = column > 0 or is_disabled_setting(rest[0][1])
        if is_about_entry and (last := _last_entry(text, root, position, column)):
            for match in rest:
                _add_below(found, last, match[1].rstrip())
    return found


def is_disabled_setting(comment: str) -> bool:
    """Return whether a comment is a line of YAML that is commented out."""
    return bool(_DISABLED.fullmatch(comment)) and not comment.lstrip("# ")[0].isupper()


def _add_below(found: dict[Path, Comments], span: Span, comment: str) -> None:
    old = found.get(span.path, Comments())
    found[span.path] = replace(old, below=(*old.below, comment))


def _end_of(text: str, root: Span) -> int:
    separator = _SEPARATOR.search(text, root.end)
    return separator.start() if separator else len(text)


def _column(text: str, position: int) -> int:
    return position - line_start(text, position)


def _indentation(comment: str) -> int:
    """Return how far a commented-out line is indented after its ``#``."""
    match = _DISABLED.fullmatch(comment)
    return len(match[1]) // 2 * 2 if match else 0


def _entry_before(text: str, root: Span, following: Span, position: int, comment: str) -> Span | None:
    """Return the entry below which a comment stands, if it is indented further than the following entry."""
    column = _column(text, position) + _indentation(comment)
    entry = _last_entry(text, root, position, column) if column > _column(text, following.head) else None
    return entry if entry and entry.end <= position else None


def _last_entry(text: str, root: Span, position: int, column: int) -> Span | None:
    entries = [span for span in root.walk() if span.path and span.head < position]
    return next((span for span in reversed(entries) if _column(text, span.head) <= column), None)
