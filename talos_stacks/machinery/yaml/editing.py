"""Change single values in a YAML text, and keep its comments and layout. Every function raises ConfigError."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path, format_path
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.commented import Excerpt, block_lines, dump_commented, entry_lines
from talos_stacks.machinery.yaml.emit import format_scalar
from talos_stacks.machinery.yaml.spans import Comments, Span, line_end, line_start, owned_comments, read_spans

__all__ = [
    "Comments",
    "Excerpt",
    "comments_of",
    "dump_commented",
    "excerpt_of",
    "expand_aliases",
    "remove_value",
    "set_value",
]

_FLOW_WIDTH = 80
_FLOW_UNSAFE = re.compile(r"[,\[\]{}\n]|^[?:]|:$")


def set_value(text: str, path: Path, value: Any, *, document: int = 0) -> str:
    """Replace the value at a path, or add it with its missing parents. The index after a list's end appends."""
    *parents, span = read_spans(text)[document].trail(path)
    missing = path[len(span.path) :]
    is_merged = len(missing) > 1 and any(child.path[-1] == "<<" for child in span.children)
    is_scalar = not span.is_collection and (span.has_anchor or span.event.value not in ("", "null", "~"))
    if missing and (is_merged or is_scalar or (span.is_list and missing[0] != len(span.children))):
        raise ConfigError(f"cannot set {format_path(path)}: {format_path(span.path)} is not a plain map or list")
    for key in reversed(missing):
        value = [value] if isinstance(key, int) else {key: value}
    if not (missing and span.children):
        return _replace(text, span, value, is_in_flow=span.is_flow or any(parent.is_flow for parent in parents))
    last = span.children[-1]
    if span.is_flow:
        return f"{text[: last.end]}, {_flow(value)[1:-1].strip()}{text[last.end :]}"
    end = line_end(text, last.end)
    lines = _lines(text, block_lines(value, _indent(text, last.head)))
    return text[:end] + ("" if text[:end].endswith("\n") else _lines(text, [""])) + lines + text[end:]


def _replace(text: str, span: Span, value: Any, *, is_in_flow: bool) -> str:
    if is_in_flow or not span.key_end or _fits_a_line(value):
        is_plain = isinstance(value, str) and "\n" not in value and not is_in_flow
        new = format_scalar(value, "") if is_plain else _flow(value)
        if span.is_collection and not span.is_flow and span.key_end:
            return f"{text[: span.key_end]}: {new}{text[span.end :]}"
        return f"{text[: span.start]}{' ' * (span.start == span.end)}{new}{text[span.end :]}"
    first, *others = entry_lines("", value, _indent(text, span.head))
    end = line_end(text, span.end)
    return text[: span.key_end] + _lines(text, [f":{first}{text[span.end : end].rstrip()}", *others]) + text[end:]


def remove_value(text: str, path: Path, *, document: int = 0) -> str:
    """Remove an entry with its comments, and the parents that become empty. A missing entry is not an error."""
    roots = read_spans(text)
    trail = roots[document].trail(path)
    if trail[-1].path != path:
        return text
    while len(trail) > 1 and len(trail[-2].children) == 1:
        trail.pop()
    span, siblings = trail[-1], trail[-2].children if len(trail) > 1 else []
    index = next((index for index, sibling in enumerate(siblings) if sibling is span), 0)
    first, end = line_start(text, span.head), line_end(text, span.end)
    has_own_lines = not text[first : span.head].strip() and re.fullmatch(r"\s*,?\s*(#.*)?\s*", text[span.end : end])
    if siblings and not has_own_lines:  # in brackets, or after the dash of a list item
        if index + 1 < len(siblings):
            return text[: span.head] + text[siblings[index + 1].head :]
        return text[: siblings[index - 1].end] + text[span.end :]
    owned = owned_comments(text, roots, document)
    starts = [match.start() for owner, match in owned if owner.path[: len(span.path)] == span.path]
    return text[: line_start(text, min([span.head, *starts]))] + text[end:]


def expand_aliases(text: str, values: Any) -> str:
    """Write out the aliases and merge keys of a text with one document, whose resolved values are ``values``."""
    for start, end, new in reversed(list(_expansions(text, read_spans(text)[0], values))):
        text = text[:start] + new + text[end:]
    return text


def _expansions(text: str, span: Span, value: Any) -> Iterator[tuple[int, int, str]]:
    """Yield the start, the end and the replacement of each alias and merge key, in text order."""
    if span.is_alias:
        yield span.start, span.end, _flow(value)
    written = {child.path[-1] for child in span.children}
    for child in span.children:
        if span.is_list or child.path[-1] in value:
            yield from _expansions(text, child, value[child.path[-1]])
            continue
        pairs = (f"{_flow(key)}: {_flow(item)}" for key, item in value.items() if key not in written)
        separator = ", " if span.is_flow else _lines(text, [""]) + _indent(text, child.head)
        yield child.head, child.end, separator.join(pairs)


def comments_of(text: str, *, document: int = 0) -> dict[Path, Comments]:
    """Return the comments of each entry that has any. Those after the document's last line belong to none."""
    found: dict[Path, Comments] = {}
    for owner, match in owned_comments(text, read_spans(text), document):
        old, comment = found.get(owner.path, Comments()), match[0].rstrip()
        is_beside = owner.head < match.start() and not old.beside
        found[owner.path] = Comments(old.above, comment) if is_beside else Comments((*old.above, comment), old.beside)
    return found


def excerpt_of(text: str, path: Path, *, document: int = 0) -> Excerpt | None:
    """Return a key's value as written, with its comments. Return None if that text has no meaning elsewhere."""
    *parents, span = read_spans(text)[document].trail(path)
    if span.path != path or not span.key_end or any(part.has_anchor for part in span.walk()):
        return None
    end = span.end if parents[-1].is_flow else line_end(text, span.end)
    first, *others = text[text.index(":", span.key_end) + 1 : end].rstrip("\r\n").split("\n")
    indent = _indent(text, span.head)
    if others and parents[-1].is_flow:
        return None
    return Excerpt("\n".join(line.removesuffix("\r") for line in (first, *(o.removeprefix(indent) for o in others))))


def _fits_a_line(value: Any) -> bool:
    if isinstance(value, list):
        return not any(isinstance(item, Mapping | list) for item in value) and len(_flow(value)) <= _FLOW_WIDTH
    return not value if isinstance(value, Mapping) else "\n" not in str(value)


def _flow(value: Any) -> str:
    if isinstance(value, Mapping):
        return f"{{ {', '.join(f'{_flow(key)}: {_flow(item)}' for key, item in value.items())} }}" if value else "{}"
    if isinstance(value, list):
        return f"[{', '.join(map(_flow, value))}]"
    is_unsafe = isinstance(value, str) and _FLOW_UNSAFE.search(value)
    return json.dumps(value, ensure_ascii=False) if is_unsafe else format_scalar(value, "")


def _indent(text: str, position: int) -> str:
    return " " * (position - line_start(text, position))


def _lines(text: str, lines: Iterator[str] | list[str]) -> str:
    """Join lines with the line ending that a text uses."""
    ending = "\r\n" if "\r\n" in text else "\n"
    return "".join(line + ending for line in lines)
