"""Paths in a machine config, in the form that users write: ``machine.network.interfaces[0].addresses``.

A path in a document with a kind starts with the document's title and a colon, as in
``UserVolumeConfig/local:provisioning.minSize``. A path without one is in the main document. A key that contains a dot
or a bracket can be put in brackets, as in ``machine.sysctls["net.core.somaxconn"]``.
"""

import difflib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from itertools import takewhile
from typing import Any, override

from talos_stacks.core.secrets.masking import is_secret_name
from talos_stacks.core.trees import children, is_within, walk
from talos_stacks.findings import Path
from talos_stacks.machineconfig.placeholder import child_type_of
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.fields import (
    ALL_MAPPINGS,
    ANY,
    MAPPINGS_BY_KIND,
    FieldMapping,
    document_paths_of,
    mapping_at,
    to_v1alpha1_fields,
)
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, Struct, Type
from talos_stacks.machinery.values import get

MAIN = "v1alpha1"
"""The title of the main document, which has no kind."""
SECRET_NAME = "(secret)"  # noqa: S105
Documents = Mapping[str, Any]
"""A parsed config: plain values by document title."""
_ENTRY_MAPPINGS = tuple(mapping for mapping in ALL_MAPPINGS if mapping.collection)
_CA_KIND, _INSTALL_KIND = "KubeAPIServerCAConfig", "UnattendedInstallConfig"
_NEEDS_BRACKETS = re.compile(r"[.\[\]:\"' ]")


@dataclass(frozen=True, eq=False)
class ConfigPath:
    """Where one config has a value. Messages print it, and rules ask for its ``setting``.

    The text depends on the contract, so a comparison with a text raises TypeError instead of being false on some.
    """

    title: str
    keys: Path = ()

    @override
    def __str__(self) -> str:
        """Return the path as users write it, without a name or a map key that has a secret."""
        public = self.without_secrets()
        return format_config_path(public.title, public.keys)

    @override
    def __eq__(self, other: object) -> bool:
        if isinstance(other, str):
            raise TypeError("a displayed path cannot be compared; compare its setting")
        return isinstance(other, ConfigPath) and (self.title, self.keys) == (other.title, other.keys)

    @override
    def __hash__(self) -> int:
        return hash((self.title, self.keys))

    @property
    def setting(self) -> Path:
        """The identity of the value under every contract. See ``setting_of``."""
        return setting_of(self.title, self.keys)

    def without_secrets(self) -> ConfigPath:
        """Return the location to show and to sort by. A position among other keys would reveal a secret one too."""
        kind, _, name = self.title.partition("/")
        title = f"{kind}/{SECRET_NAME}" if name and is_secret_name(name) else self.title
        parent: Type | None = V1ALPHA1 if self.title == MAIN else DOCUMENTS.get(kind)
        keys = []
        for key in self.keys:
            is_free = isinstance(key, str) and not isinstance(parent, Struct)
            keys.append(SECRET_NAME if is_free and is_secret_name(str(key)) else key)
            parent = child_type_of(parent, key)
        return ConfigPath(title, tuple(keys))

    def contains(self, other: ConfigPath) -> bool:
        return other.title == self.title and is_within(other.keys, self.keys)


def type_at(title: str, path: Path) -> Type | None:
    """Return the Talos type at a path of a document, or None if it is unknown."""
    kind: Type | None = V1ALPHA1 if title == MAIN else DOCUMENTS.get(kind_of(title))
    for step in path:
        kind = child_type_of(kind, step)
    return kind


@lru_cache(maxsize=1024)
def kind_of(title: str) -> str:
    return title.partition("/")[0]


def without_indexes(path: Path) -> Path:
    """Replace the list indexes in a path with ``*``, because entries can move."""
    return tuple(ANY if isinstance(part, int) else part for part in path)


def setting_of(title: str, path: Path) -> Path:
    """Return the identity of the value at a path, which is the same in every form of the config.

    That is its v1alpha1 field, with ``*`` for an entry of a list. A value that no field has is identified by its
    document's kind and its keys.
    """
    if title == MAIN:
        return without_indexes(path)
    kind, _, name = title.partition("/")
    mapping = mapping_at(kind, path)
    if mapping is None or mapping.is_derived:
        return (kind, *without_indexes(path))
    entry = name if mapping.merge == "by-key" else ANY
    field = tuple(entry if part == ANY else part for part in mapping.field)
    return (*field, *without_indexes(path[len(mapping.key) :]))


def format_config_path(title: str, path: Path) -> str:
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        elif not part or _NEEDS_BRACKETS.search(part):
            text += f"[{json.dumps(part)}]"
        else:
            text += f".{part}"
    text = text.removeprefix(".")
    if title == MAIN:
        return text or MAIN
    return f"{title}:{text}" if text else title


def title_of(values: Mapping[str, Any]) -> str:
    """Return a document's title, such as ``v1alpha1``, ``HostnameConfig`` or ``UserVolumeConfig/local``."""
    kind, name = values.get("kind"), values.get("name")
    if not isinstance(kind, str) or not kind:
        return MAIN
    return f"{kind}/{name}" if isinstance(name, str) and name else kind


def values_by_title(configuration: Configuration) -> Documents:
    return {document.title: document.values for document in configuration.documents}


def locate_field(field: Path, documents: Documents) -> tuple[str, Path]:
    """Return the title and path that hold a field of ``as_v1alpha1(documents)``, or that would hold it."""
    return _locate_entry(field, documents) or _locate_implied(field, documents) or _locate_value(field, documents)


def _locate_implied(field: Path, documents: Documents) -> tuple[str, Path] | None:
    """Locate the install disk, which a selector names, and a worker's Kubernetes CA: its first accepted one."""
    if field == ("machine", "install", "disk") and _INSTALL_KIND in documents:
        return _INSTALL_KIND, ("provisioning", "diskSelector", "match")
    values = documents.get(_CA_KIND)
    if is_within(field, ("cluster", "ca")) and get(values, "acceptedCAs") and not get(values, "issuingCA"):
        return _CA_KIND, ("acceptedCAs", 0)
    return None


def _locate_value(field: Path, documents: Documents) -> tuple[str, Path]:
    paths = document_paths_of(field)
    candidates = [(title, path) for kind, path in paths for title in documents if kind_of(title) == kind]
    if not candidates:
        return MAIN, field
    for title, path in (*candidates, (MAIN, field)):
        if get(documents.get(title), *takewhile(lambda part: isinstance(part, str), path)) is not None:
            return title, path
    return candidates[0]


def _locate_entry(field: Path, documents: Documents) -> tuple[str, Path] | None:
    """Locate a value within an entry of a list or a map, where each entry can be a document of its own."""
    for own in _entry_mappings_by_kind(field[:-1]):
        depth = len(own[0].collection)
        holder = _holder_of_entry(own[0], field[depth], documents)
        if isinstance(holder, int):
            return MAIN, (*field[:depth], holder, *field[depth + 1 :])
        if holder is None:
            continue
        pattern = (*field[:depth], ANY, *field[depth + 1 :])
        for mapping in own:
            if is_within(pattern, mapping.field):
                return holder, (*mapping.key, *field[len(mapping.field) :])
        if is_within(own[0].field, pattern) or is_within(pattern, own[0].field[:-1]):
            return holder, ()
    return None


@lru_cache(maxsize=1024)  # the checks locate the same fields for every node
def _entry_mappings_by_kind(path: Path) -> tuple[tuple[FieldMapping, ...], ...]:
    """Return the mappings of the lists and maps that contain a path, grouped by the kind of their documents."""
    mappings = [mapping for mapping in _ENTRY_MAPPINGS if is_within(path, mapping.collection)]
    kinds = dict.fromkeys(mapping.kind for mapping in mappings)
    return tuple(tuple(mapping for mapping in mappings if mapping.kind == kind) for kind in kinds)


def _holder_of_entry(mapping: FieldMapping, entry: str | int, documents: Documents) -> str | int | None:
    """Return the title of the document that is an entry, or the entry's index in the v1alpha1 field."""
    if mapping.merge == "by-key":
        return title if (title := f"{mapping.kind}/{entry}") in documents else None
    titles = [title for title in documents if kind_of(title) == mapping.kind]
    if not titles or not isinstance(entry, int):
        return None
    indexes = range(len(get(documents.get(MAIN), *mapping.collection) or ()))
    holders: list[str | int] = [*titles]
    if mapping.merge == "documents-first":
        holders = [*titles, *indexes]
    elif mapping.merge == "documents-last":
        holders = [*indexes, *titles]
    return holders[entry] if entry < len(holders) else None


def as_v1alpha1(documents: Documents) -> Mapping[str, Any]:
    """Return the main document, with the settings from typed documents mapped back to their v1alpha1 fields."""
    others = ((kind_of(title), values) for title, values in documents.items() if title != MAIN)
    return to_v1alpha1_fields(documents.get(MAIN, {}), others)


def find_path(documents: Documents, text: str) -> tuple[str, Path] | None:
    """Return the document title and path that a text refers to, or None if the config has no such path."""
    normalized = normalize_path(text)
    return next(
        (path for path in all_paths(documents) if normalize_path(format_config_path(*path)) == normalized), None
    )


def find_setting(documents: Documents, text: str) -> list[tuple[str, Path]]:
    """Return where a config has the setting that a text names, which may be written for another contract."""
    fields = as_v1alpha1(documents)
    found = [find_path(documents, text)]
    if field := find_path({MAIN: fields}, _as_field(text)):
        for path, _ in leaves(value_at(fields, field[1]), field[1]):
            found.append(_nearest(documents, *locate_field(path, documents)))
    return [location for location in dict.fromkeys(found) if location]


def _as_field(text: str) -> str:
    """Rewrite the path of a document's key as that of its v1alpha1 field."""
    kind, _, keys = text.partition(":")
    keys = normalize_path(keys)
    for mapping in MAPPINGS_BY_KIND.get(kind, ()):
        key = ".".join(mapping.key)
        if not mapping.collection and not mapping.is_derived and f"{keys}.".startswith(f"{key}."):
            return ".".join(mapping.field) + keys.removeprefix(key)
    return text


def _nearest(documents: Documents, title: str, path: Path) -> tuple[str, Path] | None:
    """Return a location if it exists. In a document, a converted value can have other keys, so its parent counts."""
    shortest = len(path) if title == MAIN else 1
    for length in range(len(path), shortest - 1, -1):
        with suppress(LookupError):
            value_at(documents[title], path[:length])
            return title, path[:length]
    return None


def normalize_path(text: str) -> str:
    """Normalize a path's text by removing brackets and quotes, so that all spellings are equal."""
    return re.sub(r"[\[\].\"']+", ".", text.removeprefix(f"{MAIN}:")).strip(".:")


def all_paths(documents: Documents) -> Iterator[tuple[str, Path]]:
    for title, values in documents.items():
        yield from ((title, path) for path, _ in walk(values))


def similar_paths(documents: Documents, text: str, also: Iterable[str] = ()) -> list[str]:
    known = dict.fromkeys(also)
    for form in (documents, {MAIN: as_v1alpha1(documents)}):
        known |= dict.fromkeys(format_config_path(*path) for path in all_paths(form))
    tail = text.rpartition(":")[2].rpartition(".")[2]
    same_end = [path for path in known if tail and path.endswith((f".{tail}", f":{tail}"))]
    close = difflib.get_close_matches(text, list(known), n=5, cutoff=0.6)
    return list(dict.fromkeys([*close[:3], *same_end, *close]))[:5]


def value_at(values: Any, path: Path) -> Any:
    """Return the value at a path, or raise LookupError."""
    for part in path:
        fits = isinstance(values, list) if isinstance(part, int) else isinstance(values, dict)
        if not fits:
            raise KeyError(part)
        values = values[part]
    return values


def all_at(values: Any, *steps: str) -> list[tuple[Path, Any]]:
    """Return the path and value of each non-null match. The step ``*`` matches any map key or list index."""
    for index, step in enumerate(steps):
        if step == "*":
            return [
                ((*steps[:index], part, *path), value)
                for part, item in children(values)
                for path, value in all_at(item, *steps[index + 1 :])
            ]
        if not isinstance(values, dict) or step not in values:
            return []
        values = values[step]
    return [] if values is None else [(steps, values)]


def leaves(values: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield every scalar, empty list and empty map with its path, in order."""
    if isinstance(values, dict | list) and values:
        for part, item in children(values):
            yield from leaves(item, (*path, part))
    else:
        yield path, values
