"""The patch files of the imported project. They lend their names, comments and key order, but never a value."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, title_of
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.spans import Comments, Span, line_end, line_start, owned_comments, read_spans
from talos_stacks.migration.talos.derive_patches import DELETE, PatchSetting
from talos_stacks.migration.yaml_writer import Expression

_SEPARATOR = re.compile(r"^---", re.MULTILINE)
_DISABLED = re.compile(r"#( *)(?:- )?[\w./$-]+:(?: +\S+)?\s*")
"""A setting that is commented out. The group is its indentation."""
_COMMENT_LINE = re.compile(r"^[ \t]*(#[^\r\n]*)", re.MULTILINE)
_TEMPLATE_COMMENT = re.compile(r"^[ \t]*\{\{-? */\*(.*?)\*/ *-?\}\}[ \t]*$", re.MULTILINE | re.DOTALL)
_JINJA_COMMENT = re.compile(r"^[ \t]*\{#-?(.*?)-?#\}[ \t]*$", re.MULTILINE | re.DOTALL)
_STEM = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}|[^.]*")
_HEADER = ("apiVersion", "kind", "name")
_ACTION_LINE = re.compile(r"^[ \t]*(?:\{\{.*\}\}|\{%.*%\})[ \t]*$", re.MULTILINE)
_COMPUTED = re.compile(r"(\s#.*|^#.*)|\{\{.*?\}\}|\$\{[^}\n]*\}", re.MULTILINE)
"""A comment, or else a template action or a variable."""
_ANY = "__computed__"
"""Stands for a value that the other tool computes."""


def _comments_in(text: str, roots: list[Span], document: int) -> dict[Path, Comments]:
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


@dataclass(frozen=True, eq=False)
class SourcePatch:
    """A patch as its owner wrote it."""

    name: str
    """The file's name without its folder. Empty for a patch inside another file."""
    text: str = field(repr=False)
    level: str = ""
    """``all``, ``role``, ``group`` or ``node``: the nodes that the project gives it to. Empty if that is not known."""
    is_encrypted: bool = False
    """Whether the file is stored encrypted, in which case its comments may be secret."""

    @property
    def stem(self) -> str:
        """The name up to its first dot, or the IPv4 address that it starts with."""
        return str(_STEM.findall(self.name)[0])

    @cached_property
    def documents(self) -> tuple[SourceDocument, ...]:
        """The documents that are maps. There are none if the text is not YAML without its template actions."""
        text = self.text
        for comment in (_TEMPLATE_COMMENT, _JINJA_COMMENT):
            text = comment.sub(lambda match: _as_comment(match[1]), text)
        text = _COMPUTED.sub(lambda match: match[1] or _ANY, _ACTION_LINE.sub("", text))
        try:
            roots = read_spans(text)
        except ConfigError:
            return ()
        maps = [root for root in roots if root.is_collection and not root.is_list]
        return tuple(
            SourceDocument(self, root, {} if self.is_encrypted else _comments_in(text, maps, index))
            for index, root in enumerate(maps)
        )


@dataclass(frozen=True, eq=False)
class SourceDocument:
    """One YAML document of a source patch."""

    patch: SourcePatch
    root: Span = field(repr=False)
    comments: dict[Path, Comments] = field(repr=False)

    @cached_property
    def title(self) -> str:
        """The title of the document that this one patches."""
        return title_of({str(child.path[-1]): scalar_text(child) for child in self.root.children})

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

    def is_literal(self, setting: PatchSetting) -> bool:
        """Return whether the document has a setting without any value that the other tool computes."""
        spans = (span for own in self.trail(setting.path)[-1:] for span in own.walk() if not span.is_collection)
        return not any(_ANY in scalar_text(span) for span in spans)

    def subject_of(self, path: Path) -> Path:
        """Return the setting that a comment at a path introduces: the first one of that section or document."""
        is_header = self.title != MAIN and path[0] in _HEADER
        span = self.root if is_header else self.root.trail(path)[-1]
        while span.children and not span.is_list:
            entries = [child for child in span.children if span.path or child.path[-1] not in _HEADER]
            if not entries:
                break
            span = entries[0]
        return span.path

    def paths_in(self, values: Any) -> dict[Path, Path]:
        """Return the path in ``values`` of each entry of this document that they have."""
        return {span.path: path for path, span in reversed([*_pairs(self.root, values, ())])}

    def in_order(self, values: Any) -> Any:
        """Return a copy with the keys in this document's order. Other keys follow."""
        return _in_order(self.root, values)


def source_of(setting: PatchSetting, patches: Iterable[SourcePatch]) -> SourceDocument | None:
    """Return the document that has most of a setting. The last one wins a tie, as it does in a merge."""
    documents = [document for patch in patches for document in patch.documents]
    best = max(reversed(documents), key=lambda document: document.score(setting), default=None)
    return best if best and best.score(setting) else None


def scalar_text(span: Span) -> str:
    return str(getattr(span.event, "value", _ANY))  # an alias has no value of its own


def _as_comment(text: str) -> str:
    return "\n".join(f"# {line.strip()}".rstrip() for line in text.strip().splitlines())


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
        text = scalar_text(span)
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
