"""Locate the entries and comments of a YAML text, so that parts of it can be changed and the rest kept."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import yaml

from talos_stacks.findings import Path
from talos_stacks.machinery.yaml.composer import parse_events

_COMMENT = re.compile(r"(?<!\S)#[^\r\n]*")


@dataclass
class Span:
    """The positions of one value in a text."""

    path: Path
    head: int
    """Where the entry starts: at its key, or at the dash of a list item."""
    start: int
    end: int
    event: Any = field(repr=False)
    children: list[Span] = field(default_factory=list)
    key_end: int = 0

    @property
    def is_list(self) -> bool:
        return isinstance(self.event, yaml.SequenceStartEvent)

    @property
    def is_collection(self) -> bool:
        return isinstance(self.event, yaml.CollectionStartEvent)

    @property
    def is_flow(self) -> bool:
        return self.is_collection and bool(self.event.flow_style)

    @property
    def is_alias(self) -> bool:
        return isinstance(self.event, yaml.AliasEvent)

    @property
    def has_anchor(self) -> bool:
        return bool(self.event.anchor)

    def walk(self) -> Iterator[Span]:
        yield self
        for child in self.children:
            yield from child.walk()

    def trail(self, path: Path) -> list[Span]:
        """Return this value and the values along a path, as far as they exist."""
        child = next((child for child in self.children if child.path[-1:] == path[:1]), None)
        return [self, *(child.trail(path[1:]) if child else ())]


@dataclass(frozen=True)
class Comments:
    """The comments of one entry, each with its ``#``."""

    above: tuple[str, ...] = ()
    beside: str = ""
    below: tuple[str, ...] = ()


def read_spans(text: str) -> list[Span]:
    """Return the root of each document. Raises ConfigError for invalid YAML."""
    offset = int(text.startswith("\ufeff"))
    events = iter(parse_events(text[offset:]))

    def read(event: Any, path: Path) -> Span:
        start, end = event.start_mark.index + offset, event.end_mark.index + offset
        span = Span(path, start, start, start + len(text[start:end].rstrip()), event)
        while span.is_collection and not isinstance(event := next(events), yaml.CollectionEndEvent):
            child = read(event, (*path, len(span.children)))
            if not span.is_list:
                key, child = child, read(next(events), (*path, getattr(event, "value", "")))
                child.head, child.key_end = key.start, key.end
            elif not span.is_flow:
                child.head = _dash(text, span.children[-1].end if span.children else start)
            span.children.append(child)
        if span.is_collection:
            span.end = event.end_mark.index + offset if span.is_flow else span.children[-1].end
        return span

    return [read(next(events), ()) for event in events if isinstance(event, yaml.DocumentStartEvent)]


def _dash(text: str, position: int) -> int:
    """Return the position of the next dash that starts a list item."""
    return next(match.start() for match in re.compile(r"#.*|-(?!\S)").finditer(text, position) if match[0] == "-")


def line_start(text: str, position: int) -> int:
    """Return where the line of a position starts."""
    return text.rfind("\n", 0, position) + 1 or int(text.startswith("\ufeff"))


def line_end(text: str, position: int) -> int:
    """Return where the line after that of a position starts."""
    return text.find("\n", position) + 1 or len(text)


def owned_comments(text: str, roots: list[Span], document: int) -> Iterator[tuple[Span, re.Match[str]]]:
    """Yield each comment of a document with its entry: the one on the same line, or else the next one."""
    root = roots[document]
    entries = [*root.walk()][1:]
    scalars = [span for span in entries if not span.is_collection]
    start = line_end(text, roots[document - 1].end) if document else 0
    ends = [*(span.start for span in scalars), line_end(text, root.end)]
    for low, high in zip([start, *(span.end for span in scalars)], ends, strict=True):
        for match in _COMMENT.finditer(text, low, high):
            first = line_start(text, match.start())
            if owner := next((span for span in entries if span.head >= first), None):
                is_beside = bool(text[first : match.start()].strip())
                yield (owner if not is_beside or owner.head < match.start() else _last_before(entries, first)), match
            elif entries:
                yield _last_before(entries, first), match


def _last_before(entries: list[Span], position: int) -> Span:
    return next((span for span in reversed(entries) if span.head < position), entries[0])
