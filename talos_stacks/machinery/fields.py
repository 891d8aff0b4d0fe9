"""Translate between the v1alpha1 fields and the documents that replace them: paths in both directions, and values.

Callers can then look up a setting by one path, whichever format the config has.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Any

from talos_stacks.core.trees import values_under
from talos_stacks.machinery.moved_fields import MOVED_FIELDS, Merge, MovedField
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.machinery.values import deep_copy, get

Path = tuple[str, ...]
IndexedPath = tuple[str | int, ...]
ANY = "*"
"""Stands for any entry of a list or a map."""
SECRETBOX_KEY = "key2"
"""The name of the secretbox key. etcd stores this name with the encrypted data."""

Fields = dict[str, Any]
_Values = Mapping[str, Any]
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_DISK_SELECTOR_PREFIX = 'disk.dev_path == "'


@dataclass(frozen=True)
class FieldMapping:
    """Maps a key of a document kind to the equivalent v1alpha1 field, with a function that converts the value.

    If each document of the kind is one entry of a list or a map, ``field`` has ``ANY`` in the place of that entry.
    """

    kind: str
    key: Path
    field: Path
    convert: Callable[[Any], Any] = deep_copy
    merge: Merge = "replace"
    is_derived: bool = False
    """Whether the field only follows from the key, which is a setting of its own."""

    @cached_property
    def collection(self) -> Path:
        """The list or map of which each document is an entry. Empty if the kind has no entries."""
        return self.field[: self.field.index(ANY)] if ANY in self.field else ()


def _encode_pair(pair: Mapping[str, str]) -> dict[str, str]:
    return {"crt": encode_pem(pair.get("cert", "")), "key": encode_pem(pair.get("key", ""))}


def _encode_certificates(accepted: Iterable[str]) -> list[dict[str, str]]:
    return [{"crt": encode_pem(certificate)} for certificate in accepted]


def _secretbox_secret(encryption: Any) -> str | None:
    """Return the secret of the secretbox key that has Talos's key name, at any position among the providers."""
    keys = [
        key
        for box in values_under("secretbox", encryption)  # the structure has not been validated yet
        for name in values_under("keys", box)
        for key in _dict_items(name)
    ]
    return next((key.get("secret") for key in keys if key.get("name") == SECRETBOX_KEY), None)


def _dict_items(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


_READERS: Mapping[str, Callable[[Any], Any]] = {
    "copy": deep_copy,
    "negate": lambda enabled: not enabled,
    "is-set": bool,
    "pair": _encode_pair,
    "certificates": _encode_certificates,
    "pem": encode_pem,
    "secretbox": _secretbox_secret,
    "flannel": lambda _: "flannel",
    "addresses": lambda servers: [server.get("address", "") for server in _dict_items(servers)],
    "urls": lambda endpoints: [endpoint.get("url", "") for endpoint in _dict_items(endpoints)],
    "overrides-path": lambda endpoints: any(item.get("overridePath") for item in _dict_items(endpoints)) or None,
}
_DERIVING_READERS = frozenset(("is-set", "secretbox", "flannel", "overrides-path"))


def _mappings_of(row: MovedField) -> Iterator[FieldMapping]:
    def mapping(key: Path, field: Path, read: str) -> FieldMapping:
        return FieldMapping(row.kind, key, field, _READERS[read], row.merge, read in _DERIVING_READERS)

    if row.read:
        yield mapping(row.key, row.path, row.read)
    for entry in row.keys.split():
        name, _, target = entry.partition("=")
        key, _, read = (target or name).partition(":")
        field = (*row.field.split("."), name) if name else tuple(row.field.split("."))
        yield mapping(tuple(key.split(".")), field, read or "copy")


ALL_MAPPINGS = tuple(mapping for row in MOVED_FIELDS for mapping in _mappings_of(row))
FIELD_MAPPINGS = tuple(mapping for mapping in ALL_MAPPINGS if not mapping.collection)
"""The mappings of the keys that replace a whole field."""
MAPPINGS_BY_KIND: Mapping[str, tuple[FieldMapping, ...]] = {
    kind: tuple(mapping for mapping in ALL_MAPPINGS if mapping.kind == kind)
    for kind in dict.fromkeys(mapping.kind for mapping in ALL_MAPPINGS)
}


@lru_cache(maxsize=4096)
def document_paths_of(field: IndexedPath) -> tuple[tuple[str, IndexedPath], ...]:
    """Return the document kinds and paths that replace a v1alpha1 field. Cached: checks call it for every patch."""
    return tuple(
        (mapping.kind, (*mapping.key, *field[len(mapping.field) :]))
        for mapping in FIELD_MAPPINGS
        if field[: len(mapping.field)] == mapping.field
    )


def mapping_at(kind: str, path: IndexedPath) -> FieldMapping | None:
    """Return the mapping of the key that has a path in a typed document. One that is not derived comes first."""
    matches = [mapping for mapping in MAPPINGS_BY_KIND.get(kind, ()) if path[: len(mapping.key)] == mapping.key]
    return min(matches, key=lambda mapping: mapping.is_derived, default=None)


def v1alpha1_field_of(kind: str, path: IndexedPath) -> IndexedPath | None:
    """Return the v1alpha1 field that corresponds to a path in a typed document, or None."""
    mapping = mapping_at(kind, path)
    return (*mapping.field, *path[len(mapping.key) :]) if mapping else None


_ENTRY_MAPPINGS = {
    kind: entries
    for kind, mappings in MAPPINGS_BY_KIND.items()
    if (entries := tuple(mapping for mapping in mappings if mapping.collection))
}


def to_v1alpha1_fields(main: _Values, others: Iterable[tuple[str, _Values]]) -> _Values:
    """Return the v1alpha1 values merged with the (kind, values) of other documents, or ``main`` if none is mapped."""
    by_kind: dict[str, list[_Values]] = {}
    for kind, values in others:
        if kind in MAPPINGS_BY_KIND:
            by_kind.setdefault(kind, []).append(values)
    if not by_kind:
        return main
    fields: Fields = deep_copy(dict(main))
    for mapping in FIELD_MAPPINGS:
        for values in by_kind.get(mapping.kind, ()):
            _merge_value(fields, mapping, _read(mapping, values))
    for kind in by_kind.keys() & _ENTRY_MAPPINGS.keys():
        _merge_entries(fields, _ENTRY_MAPPINGS[kind], by_kind[kind])
    _add_implied_fields(fields, {kind: documents[0] for kind, documents in by_kind.items()})
    return fields


def _read(mapping: FieldMapping, values: _Values) -> Any:
    value = get(values, *mapping.key)
    return None if value is None else mapping.convert(value)


def _merge_value(fields: Fields, mapping: FieldMapping, value: Any) -> None:
    if value is None:
        return
    old = get(fields, *mapping.field)
    if old and mapping.merge == "if-enabled" and not get(value, "enabled"):
        return
    if old and mapping.merge == "by-key":
        value = {**old, **value}
    set_field(fields, mapping.field, value)


def _merge_entries(fields: Fields, mappings: Sequence[FieldMapping], documents: Sequence[_Values]) -> None:
    """Add an entry to a list or a map for each document of one kind."""
    first = mappings[0]
    if first.merge == "by-key":
        for values in documents:
            name = str(values.get("name", ""))
            path = tuple(name if part == ANY else part for part in first.field[:-1])
            set_field(fields, path, _entry(mappings, values))
        return
    entries = [_entry(mappings, values) for values in documents]
    own = get(fields, *first.collection) or []
    if first.merge == "documents-first":
        entries = [*entries, *own]
    elif first.merge == "documents-last":
        entries = [*own, *entries]
    set_field(fields, first.collection, entries)


def _entry(mappings: Sequence[FieldMapping], values: _Values) -> Any:
    if mappings[0].field[-1] == ANY:  # one key of the document is the whole entry
        return _read(mappings[0], values)
    entry = {mapping.field[-1]: _read(mapping, values) for mapping in mappings}
    return {key: value for key, value in entry.items() if value is not None}


def _add_implied_fields(fields: Fields, by_kind: Mapping[str, _Values]) -> None:
    """Add the settings that a document or its omission implies, and normalize the worker's CA and the install disk."""
    cluster = fields.get("cluster") or {}
    if "KubeAPIServerConfig" in by_kind or get(fields, "machine", "type") in ("controlplane", "init"):
        if "KubeNetworkConfig" in by_kind and "KubeFlannelCNIConfig" not in by_kind:
            set_field(fields, ("cluster", "network", "cni", "name"), "none")
        if "KubeNodeConfig" in by_kind and _CONTROL_PLANE not in by_kind["KubeNodeConfig"].get("taints", {}):
            set_field(fields, ("cluster", "allowSchedulingOnControlPlanes"), True)
    if "KubeTalosAPIAccessConfig" in by_kind:
        set_field(fields, ("machine", "features", "kubernetesTalosAPIAccess", "enabled"), True)
    if "KubeAPIServerCAConfig" in by_kind and "ca" not in cluster and cluster.get("acceptedCAs"):
        cluster["ca"], *cluster["acceptedCAs"] = cluster["acceptedCAs"]
    expression = get(by_kind.get("UnattendedInstallConfig"), "provisioning", "diskSelector", "match") or ""
    if expression.startswith(_DISK_SELECTOR_PREFIX):
        del fields["machine"]["install"]["diskSelector"]
        fields["machine"]["install"]["disk"] = expression.removeprefix(_DISK_SELECTOR_PREFIX).removesuffix('"')


def set_field(fields: Fields, path: Path, value: Any) -> None:
    """Set a field, and add its missing parents."""
    for key in path[:-1]:
        if fields.get(key) is None:
            fields[key] = {}
        fields = fields[key]
    fields[path[-1]] = value
