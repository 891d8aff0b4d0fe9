"""Write YAML for people, and change values in a YAML text while keeping its comments and layout."""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.core.trees import children, is_within
from talos_stacks.findings import Path, format_path
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.emit import format_scalar
from talos_stacks.machinery.yaml.spans import Comments, Span, line_end, line_start, owned_comments, read_spans

WIDTH = 116
_NOT_IN_BRACKETS = re.compile(r"[,\[\]{}\n#]|^[?:]|:$")
_FLOW_WIDTH = 80
_FLOW_UNSAFE = re.compile(r"[,\[\]{}\n]|^[?:]|:$")
_REMOVED = sentinel("_REMOVED")


@dataclass(frozen=True)
class Annotated:
    """A value with comments that are written as they are."""

    value: Any
    comments: Comments


@dataclass(frozen=True)
class Excerpt:
    """The text after a key's colon, as it was written. Further lines are indented relative to the key."""

    text: str


class Inline(dict[str, Any]):
    """A map that is written on one line if it fits."""


def dump_commented(values: Mapping[str, Any], comments: Mapping[Path, Comments]) -> str:
    """Write one document, with comments by the path of their entry."""
    return "".join(f"{line}\n" for line in block_lines(annotate(values, comments), ""))


def annotate(value: Any, comments: Mapping[Path, Comments], path: Path = ()) -> Any:
    """Return a copy in which each entry with comments is ``Annotated``."""
    if isinstance(value, Mapping):
        value = {key: annotate(item, comments, (*path, key)) for key, item in value.items()}
    elif isinstance(value, list):
        value = [annotate(item, comments, (*path, index)) for index, item in enumerate(value)]
    return Annotated(value, comments[path]) if path and path in comments else value


def block_lines(values: Mapping[Any, Any] | list[Any], indent: str) -> Iterator[str]:
    """Yield the lines of a map or a list."""
    if isinstance(values, Mapping):
        for key, value in values.items():
            yield from entry_lines(f"{indent}{format_scalar(key, '')}:", value, indent)
    else:
        for item in values:
            yield from _item_lines(item, indent)


def entry_lines(head: str, value: Any, indent: str) -> list[str]:
    """Return the lines of a value that follows ``head``, which is a key or a dash at ``indent``."""
    if isinstance(value, Annotated):
        return _with_comments(entry_lines(head, value.value, indent), value.comments, indent)
    if isinstance(value, Excerpt):
        first, *others = value.text.split("\n")
        return [head + first, *(line and indent + line for line in others)]
    if not isinstance(value, Mapping | list):
        return f"{head} {format_scalar(value, f'{indent}  ')}".split("\n")
    if not value:
        return [f"{head} {'{}' if isinstance(value, Mapping) else '[]'}"]
    if isinstance(value, Inline | list) and (text := _in_brackets(value)) and len(f"{head} {text}") <= WIDTH:
        return [f"{head} {text}"]
    return [head, *block_lines(value, f"{indent}  ")]


def _item_lines(item: Any, indent: str) -> list[str]:
    value, comments = (item.value, item.comments) if isinstance(item, Annotated) else (item, Comments())
    if not (isinstance(value, Mapping) and value):
        return entry_lines(f"{indent}-", item, indent)
    lines = list(block_lines(value, f"{indent}  "))
    while lines[0].lstrip().startswith("#"):  # the comments above the first key go above the dash
        comments = replace(comments, above=(*comments.above, lines.pop(0).lstrip()))
    return _with_comments([f"{indent}- {lines[0].lstrip()}", *lines[1:]], comments, indent)


def _with_comments(lines: list[str], comments: Comments, indent: str) -> list[str]:
    first = f"{lines[0]} {comments.beside}" if comments.beside else lines[0]
    return [*(indent + line for line in comments.above), first, *lines[1:], *(indent + line for line in comments.below)]


def _in_brackets(values: Inline | list[Any]) -> str:
    """Return a map or a list in flow style, or an empty string unless it has only simple scalars."""
    items = list(values.values()) if isinstance(values, Inline) else values
    if any(isinstance(item, Mapping | list | Annotated | Excerpt) for item in items):
        return ""
    texts = [format_scalar(item, "") for item in items]
    if isinstance(values, Inline):
        texts = [f"{key}: {text}" for key, text in zip(values, texts, strict=True)]
    if any(map(_NOT_IN_BRACKETS.search, texts)):
        return ""
    return f"{{ {', '.join(texts)} }}" if isinstance(values, Inline) else f"[{', '.join(texts)}]"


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
    starts = [match.start() for owner, match in owned if is_within(owner.path, span.path)]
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


def propose_texts(text: str, old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    """Yield texts for the values ``new``, the closest to ``text`` first. ``old`` are the values that it has now.

    The caller must read each one back, because a change at an anchor also reaches its aliases.
    """
    changes = list(_differences(old, new, ()))
    yield _apply(text, changes)
    with suppress(ConfigError):
        yield _apply(expand_aliases(text, old), changes)
    yield dump_commented(new, comments_of(text))


def _apply(text: str, changes: list[tuple[Path, Any]]) -> str:
    for path, value in changes:
        with suppress(ConfigError):  # the path leads through an alias, whose anchor may get the same change
            text = remove_value(text, path) if value is _REMOVED else set_value(text, path, value)
    return text


def _differences(old: Any, new: Any, path: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the path and the value of each change. Removals come last, so that list indexes stay valid."""
    if old == new:
        return
    if not (old and new and isinstance(old, dict | list) and isinstance(new, type(old))):
        yield path, new
        return
    before = dict(children(old))
    after = dict(zip(_kept_indexes(old, new), new, strict=True)) if isinstance(new, list) else new
    for key, value in after.items():
        if key in before:
            yield from _differences(before[key], value, (*path, key))
        else:
            yield (*path, key), value
    yield from (((*path, key), _REMOVED) for key in reversed(before) if key not in after)


def _kept_indexes(old: Any, new: list[Any]) -> list[int]:
    """Return the index in the text for each new item. A list that shrinks keeps its most similar items."""
    if len(new) >= len(old):
        return list(range(len(new)))

    def similarity(index: int) -> tuple[bool, int]:
        entries = list(children(old[index]))
        return old[index] in new, max(sum(entry in entries for entry in children(item)) for item in new)

    return sorted(sorted(range(len(old)), key=similarity)[-len(new) :])
