"""Diff two machine configs, and format the changes: by document, with removals first, and then by path.

A renamed document is shown by the values that differ, but only for display. For Talos, and so for every prediction,
one document is removed and another is new.
"""

import difflib
import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from talos_stacks.core.secrets.masking import mask
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents, Path, kind_of, leaves, title_of
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.public_values import is_public_value
from talos_stacks.machineconfig.redaction import (
    DocumentPath,
    Redacted,
    redact_live,
    redact_rendered,
    secret_paths,
    unredacted,
)
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.machinery.yaml import emit
from talos_stacks.machinery.yaml.load import load

_IDENTITY_KEYS = ("interface", "name", "vlanId", "path", "network", "deviceSelector", "address", "key", "url")
"""The keys that can identify the entries in a list of maps, in order of preference."""
_ORDERED_KINDS = ("KubeAdmissionControlConfig", "KubeAuthorizerConfig", "LinkAliasConfig")
"""The documents whose order matters. The API server gets two as lists, and a link gets the first alias that matches."""
_KIND_ORDER = {"removed": 0, "changed": 1, "added": 2}
_NAME = ("name",)
_HEADER = {("apiVersion",), ("kind",), _NAME}
SIGNS = {"removed": "-", "changed": "~", "added": "+"}
_MAX_VALUE_LENGTH = 240


@dataclass(frozen=True)
class Change:
    """One changed value. An absent side is MISSING. For a removal, ``path`` is the path in the old config."""

    document: str
    path: Path
    old: Any = field(default=MISSING, repr=False)
    new: Any = field(default=MISSING, repr=False)
    reordered: bool = False
    """Whether a list or the documents of a kind are in another order. ``old`` and ``new`` then hold the names."""

    @property
    def kind(self) -> str:
        if self.new is MISSING:
            return "removed"
        return "added" if self.old is MISSING else "changed"

    @property
    def location(self) -> ConfigPath:
        return ConfigPath(self.document, self.path)


def parse_documents(text: str) -> Documents:
    """Parse a config into plain values by document title. Raise ConfigError if it is invalid."""
    by_title: dict[str, Any] = {}
    for values in load(text):
        if not values:
            continue  # Talos leaves an empty document when a patch deletes one that does not exist
        if not isinstance(values, dict):
            raise ConfigError("each document in a machine config must be a map")
        by_title[title_of(values)] = values
    return by_title


def normalize_configs(texts: Sequence[str], version: str) -> list[Documents]:
    """Normalize configs to the form that one Talos release writes. If it cannot decode all, return them unchanged."""
    try:
        parsed = [parse_shared(text, version) for text in texts]
    except ConfigError:
        return [parse_documents(text) for text in texts]
    sides = [[document.encode(config.release) for document in config.documents] for config in parsed]
    return [{title_of(values): values for values in side} for side in sides]


def compare(old: Documents, new: Documents) -> tuple[Change, ...]:
    """Return the changes from ``old`` to ``new``, in display order."""
    changes: list[Change] = []
    for title in dict.fromkeys((*old, *new)):
        changes.extend(_diff_values(title, (), old.get(title, MISSING), new.get(title, MISSING)))
    changes.extend(_reordered_documents(old, new))
    return _in_display_order(changes)


def _reordered_documents(old: Documents, new: Documents) -> Iterator[Change]:
    """Yield a change for each kind whose documents are in another order, at the first one that has moved up."""
    for kind in _ORDERED_KINDS:
        before = [title for title in old if kind_of(title) == kind and title in new]
        after = [title for title in new if title in before]
        if before != after:
            moved = next(title for title, previous in zip(after, before, strict=True) if title != previous)
            old_names, new_names = ([title.partition("/")[2] for title in side] for side in (before, after))
            yield Change(moved, (), old_names, new_names, reordered=True)


def _in_display_order(changes: Sequence[Change]) -> tuple[Change, ...]:
    return tuple(sorted(changes, key=_sort_key))


def _sort_key(change: Change) -> tuple[object, ...]:
    location = change.location.without_secrets()
    path = tuple((isinstance(part, str), str(part) if isinstance(part, str) else part) for part in location.keys)
    return location.title != MAIN, location.title, _KIND_ORDER[change.kind] > 0, path


def _diff_values(title: str, path: Path, old: Any, new: Any) -> Iterator[Change]:
    if old is MISSING or new is MISSING:
        present = new if old is MISSING else old
        for below, value in leaves(present):
            full_path = (*path, *below)
            yield Change(title, full_path, new=value) if old is MISSING else Change(title, full_path, old=value)
    elif isinstance(old, dict) and isinstance(new, dict):
        for key in [*old, *(key for key in new if key not in old)]:
            yield from _diff_values(title, (*path, key), old.get(key, MISSING), new.get(key, MISSING))
    elif isinstance(old, list) and isinstance(new, list):
        yield from _diff_lists(title, path, old, new)
    elif unredacted(old) != unredacted(new) or type(unredacted(old)) is not type(unredacted(new)):
        if any(isinstance(side, Redacted) and isinstance(side.value, dict | list) for side in (old, new)):
            yield Change(title, path, _redacted(old), _redacted(new))
        elif not _is_same_shape(old, new):
            yield from _diff_values(title, path, old, MISSING)
            yield from _diff_values(title, path, MISSING, new)
        else:
            yield Change(title, path, old, new)


def _diff_lists(title: str, path: Path, old: list[Any], new: list[Any]) -> Iterator[Change]:
    name = _identity_key(old, new)
    pairs = _pair_by_key(name, old, new) if name else list(_pair_by_content(old, new))
    for left, right in pairs:
        if right is None:
            yield from _diff_values(title, (*path, left or 0), old[left or 0], MISSING)
        elif left is None or _is_same_shape(old[left], new[right]):
            yield from _diff_values(title, (*path, right), MISSING if left is None else old[left], new[right])
        else:
            yield from _diff_values(title, (*path, left), old[left], MISSING)
            yield from _diff_values(title, (*path, right), MISSING, new[right])
    matched = [left for left, right in pairs if left is not None and right is not None]
    if name and matched != sorted(matched):
        yield Change(title, path, [item[name] for item in old], [item[name] for item in new], reordered=True)


def _is_same_shape(old: Any, new: Any) -> bool:
    kinds = [next((kind for kind in (dict, list) if isinstance(unredacted(side), kind)), None) for side in (old, new)]
    return kinds[0] is kinds[1]


def _identity_key(old: list[Any], new: list[Any]) -> str | None:
    """Return a key that uniquely identifies the entries of both lists, or None."""
    if not all(isinstance(item, dict) for item in (*old, *new)):
        return None
    for name in _IDENTITY_KEYS:
        sides = [[_comparable(item.get(name)) for item in side] for side in (old, new)]
        if all(name in item for item in (*old, *new)) and all(len(set(side)) == len(side) for side in sides):
            return name
    return None


def _pair_by_key(name: str, old: list[Any], new: list[Any]) -> list[tuple[int | None, int | None]]:
    left = {_comparable(item[name]): index for index, item in enumerate(old)}
    right = [_comparable(item[name]) for item in new]
    for index, (before, after) in enumerate(zip(old, new, strict=False)):
        key = _comparable(before[name])
        if key not in right and right[index] not in left and _differs_only_in(name, before, after):
            left[right[index]] = left.pop(key)
    removed = [(index, None) for name, index in left.items() if name not in right]
    return [*removed, *((left.get(name), index) for index, name in enumerate(right))]


def _differs_only_in(key: str, old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Return whether an entry has only been renamed, such as a VLAN with a new ID."""
    return len(old) > 1 and _comparable({**old, key: None}) == _comparable({**new, key: None})


def _pair_by_content(old: list[Any], new: list[Any]) -> Iterator[tuple[int | None, int | None]]:
    before, after = ([_comparable(item) for item in side] for side in (old, new))
    for opcode, a, b, c, d in difflib.SequenceMatcher(None, before, after, autojunk=False).get_opcodes():
        if opcode == "equal":
            continue
        paired = min(b - a, d - c) if b - a == d - c else 0
        yield from zip(range(a, a + paired), range(c, c + paired), strict=True)
        yield from ((index, None) for index in range(a + paired, b))
        yield from ((None, index) for index in range(c + paired, d))


def _comparable(value: Any) -> str:
    """Serialize a value for comparison, whether or not it is redacted."""
    return json.dumps(
        unredacted(value),
        sort_keys=True,
        default=lambda nested: unredacted(nested) if isinstance(nested, Redacted) else str(nested),
    )


def _redacted(value: Any) -> Redacted:
    return value if isinstance(value, Redacted) else Redacted(value)


def compare_for_display(old: Documents, new: Documents) -> tuple[Change, ...]:
    """Return the changes from ``old`` to ``new``. Only a removed value has the old title of a renamed document."""
    renames = find_renames(old, new)
    titles = {*renames, *renames.values()}
    changes = [change for change in compare(old, new) if change.document not in titles]
    for title, old_title in renames.items():
        for change in _differences(title, old[old_title], new[title]):
            changes.append(replace(change, document=old_title) if change.kind == "removed" else change)
    return _in_display_order(changes)


def find_renames(old: Documents, new: Documents) -> dict[str, str]:
    """Return the old title of each new document that has most of its values from a removed one of the same kind."""
    candidates = []
    for old_title, title in product(old.keys() - new.keys(), new.keys() - old.keys()):
        before, after = old[old_title], new[title]
        if not (isinstance(before, dict) and isinstance(after, dict)) or before.get("kind") != after.get("kind"):
            continue  # a document that is redacted as a whole is not a map
        differing = {change.path for change in compare({title: before}, {title: after})} - _HEADER
        equal = {path for path, _ in leaves(after)} - differing - _HEADER
        if len(differing) <= len(equal):
            candidates.append((len(differing), title, old_title))
    renames: dict[str, str] = {}
    for _, title, old_title in sorted(candidates):
        if title not in renames and old_title not in renames.values():
            renames[title] = old_title
    return renames


def _differences(title: str, old: Any, new: Any) -> list[Change]:
    """Omit the name if it only follows another value, as ``eth0.110`` follows a VLAN ID."""
    changes = compare({title: old}, {title: new})
    others = [change for change in changes if change.path != _NAME]
    if any(_explains_name(change, old.get("name"), new.get("name")) for change in others):
        return others
    return list(changes)


def _explains_name(change: Change, old_name: object, new_name: object) -> bool:
    if not all(isinstance(value, str | int) for value in (change.old, change.new, old_name, new_name)):
        return False  # missing or redacted
    parts = (str(change.new) if part == str(change.old) else part for part in str(old_name).split("."))
    return ".".join(parts) == new_name


@dataclass(frozen=True)
class ComparableConfig:
    """One side of a comparison."""

    documents: Documents = field(repr=False)
    redacted: Documents = field(repr=False)
    secret_paths: frozenset[DocumentPath] = frozenset()
    """The locations of values that derive from a secret of the stack."""


def with_secret_paths(rendered: Documents, secret_paths: frozenset[DocumentPath]) -> ComparableConfig:
    return ComparableConfig(rendered, redact_rendered(rendered, secret_paths), secret_paths)


def comparable_pair(
    running: str, rendered: str, *, with_placeholders: str | None, version: str, secrets: Iterable[str]
) -> tuple[ComparableConfig, ComparableConfig]:
    """Prepare a node's running config and its rendered one. Raises ConfigError.

    ``with_placeholders`` is the node's ``placeholder_config``, and ``secrets`` has all secret values of the stack.
    """
    live, desired = normalize_configs([running, rendered], version)
    hidden = None if with_placeholders is None else normalize_configs([with_placeholders], version)[0]
    new = with_secret_paths(desired, secret_paths(desired, hidden))
    return ComparableConfig(live, redact_live(live, new.redacted, secrets)), new


def is_private(change: Change, value: Any) -> bool:
    """Return whether one side of a change is a text that only the user may see, because it is not clearly public."""
    return isinstance(value, str) and not is_public_value(change.document, change.path, value)


def for_publication(change: Change) -> Change:
    """Return a change without its private values. Of a text with several lines, only their number is shown anyway."""
    old, new = (
        Redacted(side, certain=False) if "\n" not in str(side) and is_private(change, side) else side
        for side in (change.old, change.new)
    )
    return replace(change, old=old, new=new)


def format_change(change: Change) -> str:
    return f"{SIGNS[change.kind]} {change.location}{_format_values(change)}"


def _format_values(change: Change) -> str:
    old, new = change.old, change.new
    if change.reordered and (is_redacted(old) or is_redacted(new)):
        return ": reordered"
    if isinstance(new, Redacted) and isinstance(old, Redacted):
        return f" {old if old.certain else new}: changed"
    if change.kind == "changed":
        return f": {'reordered, ' if change.reordered else ''}{_format_value(old)} -> {_format_value(new)}"
    value = new if old is MISSING else old
    return f" {value}" if isinstance(value, Redacted) else f": {_format_value(value)}"


def is_redacted(value: Any) -> bool:
    """Return whether a value, or an item of it, must not be shown."""
    return isinstance(value, Redacted) or (isinstance(value, list) and any(map(is_redacted, value)))


def _format_value(value: Any) -> str:
    if isinstance(value, Redacted):
        return str(value)
    if isinstance(value, str) and "\n" in value:
        return f"({len(value.splitlines())} lines of text)"
    text = mask(", ".join(map(str, value)) if isinstance(value, list) and value else emit.format_scalar(value, ""))
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]}..."
