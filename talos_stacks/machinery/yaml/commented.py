"""Write YAML for people: block style, two-space indents, short lists on one line, and comments."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machinery.yaml.emit import format_scalar
from talos_stacks.machinery.yaml.spans import Comments

WIDTH = 116
_NOT_IN_BRACKETS = re.compile(r"[,\[\]{}\n#]|^[?:]|:$")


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
