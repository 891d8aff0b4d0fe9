"""Parse the type notation of the structure tables, and combine the tables of all releases into one schema.

A table describes one minor release. It lists each struct (``document X`` for a document kind) with its fields, in the
order in which Talos writes them. The type of a field is written as follows:

    string, int, duration ...   a scalar (see scalars.py)
    (none|xfs|ext4)             an enum; the first name is the zero value
    Name                        another struct in the table
    any                         a free-form map
    [T]  {T}                    a list of T; a map from string to T
    T?                          optional: unset differs from empty, and an empty value is kept, written and merged
    T!                          written even when empty
    T=                          replaced by a patch, instead of merged or appended
    T*                          a single value in place of the struct sets this field
    [T]@key  [T]@key=           items with the same key are merged (or replaced), and other items are appended
    T since 1.12.4              added in this patch release
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from talos_stacks.machinery.releases.versions import Release
from talos_stacks.machinery.scalars import Kind, is_scalar, kind_of

# The bounds of a field that every release has.
_START: Release = (1, 0, 0)
_END: Release = (1, 99, 0)


@dataclass(frozen=True)
class Scalar:
    """A scalar type, identified by its name in scalars.py."""

    name: str

    @cached_property
    def kind(self) -> Kind:
        """The type's parser, zero value and serialization."""
        return kind_of(self.name)


@dataclass(frozen=True)
class AnyMap:
    """A free-form map, which Talos passes through unchanged."""


@dataclass(frozen=True)
class ListOf:
    """A list. Items with the same ``key`` are merged, or replaced if ``replaces`` is set."""

    item: Type
    item_optional: bool = False
    key: str = ""
    replaces: bool = False


@dataclass(frozen=True)
class MapOf:
    """A map with string keys. With ``overrides``, values from a patch always win, even empty ones."""

    item: Type
    item_optional: bool = False
    overrides: bool = False


@dataclass
class Struct:
    """A struct with named fields. ``document`` marks a document kind, and ``since`` is the release that added it."""

    name: str
    document: bool = False
    since: Release = _START
    fields: list[Field] = field(default_factory=list)

    @cached_property
    def by_name(self) -> dict[str, Field]:
        """The fields by key. If a field's type changed between releases, this has the oldest definition."""
        return {item.name: item for item in reversed(self.fields)}

    def at(self, release: Release) -> dict[str, Field]:
        """Return the fields that a release supports, by key and in serialization order."""
        fields = self._by_release.get(release)
        if fields is None:
            fields = {item.name: item for item in self.fields if item.since <= release <= item.until}
            self._by_release[release] = fields
        return fields

    _by_release: dict[Release, dict[str, Field]] = field(default_factory=dict, repr=False)


type Type = Scalar | AnyMap | ListOf | MapOf | Struct


@dataclass(frozen=True)
class Field:
    """A struct field. Its four flags are ``?``, ``!``, ``=`` and ``*``, in this order."""

    name: str
    type: Type
    optional: bool = False
    always_written: bool = False
    replaces: bool = False
    shorthand: bool = False
    since: Release = _START
    until: Release = _END


_LIST = re.compile(r"\[(?P<item>[\w.]+|\(.+\))(?P<optional>\??)\](?:@(?P<key>[\w|]+)(?P<replaces>=?))?$")
_MAP = re.compile(r"\{(?P<item>[\w.]+|\(.+\))(?P<optional>\??)\}(?P<overrides>=?)$")
_DOCUMENT = "document "
type Minor = tuple[int, int]
type Table = Mapping[str, Mapping[str, str]]


def read_tables(tables: Mapping[Minor, Table]) -> dict[str, Struct]:
    """Combine the tables, given oldest first, and return the structs by their names in the tables.

    A field has ``since`` or ``until`` set only if it does not exist in every release that has its struct.
    """
    structs: dict[str, Struct] = {}
    for minor, table in tables.items():
        for name in table:
            if name not in structs:
                since = _START if minor == next(iter(tables)) else (*minor, 0)
                structs[name] = Struct(name.removeprefix(_DOCUMENT), name.startswith(_DOCUMENT), since)
    for name, struct in structs.items():
        if struct.document:
            struct.fields = [
                Field("apiVersion", Scalar("string")),
                Field("kind", Scalar("string"), always_written=True),
            ]
        by_minor = {minor: table[name] for minor, table in tables.items() if name in table}
        struct.fields.extend(_combine_fields(by_minor, structs))
    return structs


def _combine_fields(tables: Mapping[Minor, Mapping[str, str]], structs: dict[str, Struct]) -> Iterator[Field]:
    minors = list(tables)
    for name in _merge_field_order([list(table) for table in tables.values()]):
        notations = [table.get(name) for table in tables.values()]
        for index, notation in enumerate(notations):
            if notation is None or (index and notations[index - 1] == notation):
                continue
            last = next((end for end in range(index, len(notations)) if notations[end] != notation), len(notations)) - 1
            since = _START if index == 0 else (*minors[index], 0)
            until = _END if last == len(notations) - 1 else (*minors[last], 999)
            yield _parse_field(name, notation, since, until, structs)


def _merge_field_order(names: list[list[str]]) -> list[str]:
    """Return all field names in the newest order. A removed field stays after the field that preceded it."""
    ordered = list(names[-1])
    for older in reversed(names[:-1]):
        for previous, name in zip([None, *older], older, strict=False):
            if name not in ordered:
                ordered.insert(ordered.index(previous) + 1 if previous else 0, name)
    return ordered


def _parse_field(name: str, text: str, since: Release, until: Release, structs: dict[str, Struct]) -> Field:
    notation, _, patch = text.partition(" since ")
    if patch:
        since = _parse_release(patch)
    bare = notation if "@" in notation else notation.rstrip("?!=*")
    flags = notation[len(bare) :]
    if bare.startswith("{") and "=" in flags:  # this flag belongs to the map type, not to the field
        bare, flags = f"{bare}=", flags.replace("=", "", 1)
    return Field(
        name,
        _parse_type(bare, structs),
        optional="?" in flags,
        always_written="!" in flags,
        replaces="=" in flags,
        shorthand="*" in flags,
        since=since,
        until=until,
    )


def _parse_type(notation: str, structs: dict[str, Struct]) -> Type:
    if match := _LIST.match(notation):
        item, optional = _parse_type(match["item"], structs), bool(match["optional"])
        return ListOf(item, optional, match["key"] or "", bool(match["replaces"]))
    if match := _MAP.match(notation):
        return MapOf(_parse_type(match["item"], structs), bool(match["optional"]), bool(match["overrides"]))
    if notation == "any":
        return AnyMap()
    return Scalar(notation) if is_scalar(notation) else structs[notation]


def _parse_release(text: str) -> Release:
    major, minor, patch = (int(part) for part in text.split("."))
    return major, minor, patch
