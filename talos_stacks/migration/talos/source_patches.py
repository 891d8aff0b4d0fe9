"""The patch files of the imported project. They lend their names, comments and key order, but never a value."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, title_of
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.editing import Comments, comments_of
from talos_stacks.machinery.yaml.spans import Span, read_spans
from talos_stacks.migration.talos.derive_patches import DELETE
from talos_stacks.migration.talos.settings import PatchSetting
from talos_stacks.migration.yaml_writer import Expression

_ACTION_LINE = re.compile(r"^[ \t]*(?:\{\{.*\}\}[ \t]*)$", re.MULTILINE)
_COMPUTED = re.compile(r"(\s#.*|^#.*)|\{\{.*?\}\}|\$\{[^}\n]*\}", re.MULTILINE)
"""A comment, or else a template action or a variable."""
_ANY = "__computed__"
"""Stands for a value that the other tool computes."""


@dataclass(frozen=True, eq=False)
class SourcePatch:
    """A patch as its owner wrote it."""

    name: str
    """The file's name without its folder. Empty for a patch inside another file."""
    text: str = field(repr=False)
    level: str = ""
    """``all``, ``role`` or ``node``: the nodes that the project gives the patch to. Empty if that is not known."""
    is_encrypted: bool = False
    """Whether the file is stored encrypted, in which case its comments may be secret."""

    @cached_property
    def documents(self) -> tuple["SourceDocument", ...]:
        """The documents that are maps. There are none if the text is not YAML without its template actions."""
        text = _COMPUTED.sub(lambda match: match[1] or _ANY, _ACTION_LINE.sub("", self.text))
        try:
            return tuple(
                SourceDocument(self, root, {} if self.is_encrypted else comments_of(text, document=index))
                for index, root in enumerate(read_spans(text))
                if root.is_collection and not root.is_list
            )
        except ConfigError:
            return ()


@dataclass(frozen=True, eq=False)
class SourceDocument:
    """One YAML document of a source patch."""

    patch: SourcePatch
    root: Span = field(repr=False)
    comments: dict[Path, Comments] = field(repr=False)

    @cached_property
    def title(self) -> str:
        """The title of the document that this one patches."""
        return title_of({str(child.path[-1]): _text(child) for child in self.root.children})

    def trail(self, path: Path) -> list[Span]:
        """Return the entries from the root to a path of keys, or none if the document does not have it."""
        trail = [self.root]
        for key in path:
            if (child := _child(trail[-1], key)) is None:
                return []
            trail.append(child)
        return trail

    def score(self, setting: PatchSetting) -> int:
        """Return how many values of a setting the document has."""
        kind, _, name = self.title.partition("/")
        is_same = self.title == setting.title or (_ANY in name and setting.title.startswith(f"{kind}/"))
        trail = self.trail(setting.path) if is_same else []
        return _score(trail[-1], setting.value) if trail else 0

    def comments_for(self, values: Any) -> Iterator[tuple[Path, Path]]:
        """Yield the path of each entry of ``values`` that has comments here, with the path of those comments."""
        return ((path, span.path) for path, span in _pairs(self.root, values, ()) if span.path in self.comments)

    def in_order(self, values: Any) -> Any:
        """Return a copy with the keys in this document's order. Other keys follow."""
        return _in_order(self.root, values)


def source_of(setting: PatchSetting, patches: Iterable[SourcePatch]) -> SourceDocument | None:
    """Return the document that has most of a setting. The last one wins a tie, as it does in a merge."""
    documents = [document for patch in patches for document in patch.documents]
    best = max(reversed(documents), key=lambda document: document.score(setting), default=None)
    return best if best and best.score(setting) else None


def notes_on(path: Path, patches: Iterable[SourcePatch]) -> tuple[str, ...]:
    """Return the comments on a field of the main document, and on the parents that contain nothing else."""
    for document in (document for patch in patches for document in patch.documents if document.title == MAIN):
        trail = document.trail(path)
        spans = [*trail[-1].walk()] if trail else []
        while len(trail) > 2 and len(trail[-2].children) == 1:
            trail.pop()
            spans.insert(0, trail[-1])
        found = [document.comments[span.path] for span in spans if span.path in document.comments]
        if notes := tuple(line for comments in found for line in (*comments.above, comments.beside) if line):
            return notes
    return ()


def _text(span: Span) -> str:
    return str(getattr(span.event, "value", _ANY))  # an alias has no value of its own


def _child(span: Span, key: object) -> Span | None:
    return next((child for child in span.children if not span.is_list and child.path[-1] == str(key)), None)


def _item(span: Span, value: Any) -> Span | None:
    """Return the item of a list that has most of a value."""
    best = max(span.children if span.is_list else (), key=lambda item: _score(item, value), default=None)
    return best if best and _score(best, value) else None


def _score(span: Span, value: Any) -> int:
    if value == DELETE:
        return sum(entry.path[-1] == "$patch" for entry in span.walk())
    if not span.is_collection:
        text = _text(span)
        return int(_ANY in text or isinstance(value, Expression) or text.lower() == str(value).lower())
    if isinstance(value, list) and value:
        return sum(_score(found, item) for item in value if (found := _item(span, item)))
    if not isinstance(value, dict) or not value:
        return int(not span.children)
    scores = {key: _score(child, item) for key, item in value.items() if (child := _child(span, key))}
    is_other_entry = any(scores.get(key) == 0 for key in ("name", "path", "destination"))
    return 0 if is_other_entry else sum(scores.values())


def _pairs(span: Span, value: Any, path: Path) -> Iterator[tuple[Path, Span]]:
    """Yield each path below ``value`` with the entry that corresponds to it."""
    entries = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in entries:
        if found := _child(span, key) if isinstance(value, dict) else _item(span, item):
            yield (*path, key), found
            yield from _pairs(found, item, (*path, key))


def _in_order(span: Span | None, value: Any) -> Any:
    if span and isinstance(value, list):
        return [_in_order(_item(span, item), item) for item in value]
    if span and isinstance(value, dict):
        keys = dict.fromkeys([*(child.path[-1] for child in span.children if child.path[-1] in value), *value])
        return {key: _in_order(_child(span, key), value[key]) for key in keys}
    return value
