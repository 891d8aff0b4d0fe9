"""Map the typed documents of Talos 1.14 to the v1alpha1 fields that they replace.

Callers can then look up a setting by one path, whichever format the config has.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from talos_stacks.machinery.moved_fields import MOVED_FIELDS
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.machinery.values import deep_copy, get
from talos_stacks.trees import values_under

Path = tuple[str, ...]
IndexedPath = tuple[str | int, ...]
SECRETBOX_KEY = "key2"
"""The name of the secretbox key. etcd stores this name with the encrypted data."""
Fields = dict[str, Any]
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_DISK_SELECTOR_PREFIX = 'disk.dev_path == "'


@dataclass(frozen=True)
class FieldMapping:
    """Maps a key of a document kind to the equivalent v1alpha1 field, with a function that converts the value."""

    kind: str
    key: Path
    field: Path
    convert: Callable[[Any], Any] = deep_copy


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
}
FIELD_MAPPINGS = tuple(
    FieldMapping(row.kind, row.key, row.path, _READERS[row.read]) for row in MOVED_FIELDS if row.read
)
_KINDS = frozenset(("KubeInlineManifestConfig", "KubeExternalManifestConfig", *(move.kind for move in FIELD_MAPPINGS)))


def to_v1alpha1_fields(main: Mapping[str, Any], others: Iterable[tuple[str, Mapping[str, Any]]]) -> Mapping[str, Any]:
    """Return the v1alpha1 values merged with the (kind, values) of other documents, or ``main`` if none is mapped."""
    mapped = [(kind, values) for kind, values in others if kind in _KINDS]
    by_kind = dict(mapped)
    if not by_kind:
        return main
    fields: Fields = deep_copy(dict(main))
    for move in FIELD_MAPPINGS:
        value = get(by_kind.get(move.kind), *move.key)
        if value is not None and (written := move.convert(value)) is not None:
            set_field(fields, move.field, written)
    _add_implied_fields(fields, by_kind)
    for kind, values in mapped:
        _append_manifest(fields, kind, values)
    return fields


def _add_implied_fields(fields: Fields, by_kind: Mapping[str, Mapping[str, Any]]) -> None:
    """Add the settings implied by omissions, and normalize the worker's CA and the install disk."""
    cluster = fields.setdefault("cluster", {})
    if "KubeAPIServerConfig" in by_kind or get(fields, "machine", "type") in ("controlplane", "init"):
        if "KubeNetworkConfig" in by_kind and "KubeFlannelCNIConfig" not in by_kind:
            set_field(cluster, ("network", "cni", "name"), "none")
        if "KubeNodeConfig" in by_kind and _CONTROL_PLANE not in by_kind["KubeNodeConfig"].get("taints", {}):
            cluster["allowSchedulingOnControlPlanes"] = True
    if "ca" not in cluster and cluster.get("acceptedCAs"):
        cluster["ca"], *cluster["acceptedCAs"] = cluster["acceptedCAs"]
    expression = get(by_kind.get("UnattendedInstallConfig"), "provisioning", "diskSelector", "match") or ""
    if expression.startswith(_DISK_SELECTOR_PREFIX):
        del fields["machine"]["install"]["diskSelector"]
        fields["machine"]["install"]["disk"] = expression.removeprefix(_DISK_SELECTOR_PREFIX).removesuffix('"')


def _append_manifest(fields: Fields, kind: str, values: Mapping[str, Any]) -> None:
    if kind == "KubeInlineManifestConfig":
        entry = {"name": values.get("name", ""), "contents": values.get("manifest", "")}
        fields["cluster"].setdefault("inlineManifests", []).append(entry)
    elif kind == "KubeExternalManifestConfig":
        fields["cluster"].setdefault("extraManifests", []).append(values.get("url", ""))


def set_field(fields: Fields, path: Path, value: Any) -> None:
    """Set a field, and add its missing parents."""
    for key in path[:-1]:
        fields = fields.setdefault(key, {})
    fields[path[-1]] = value


@lru_cache(maxsize=4096)
def document_paths_of(field: IndexedPath) -> tuple[tuple[str, IndexedPath], ...]:
    """Return the document kinds and paths that replace a v1alpha1 field. Cached: checks call it for every patch."""
    return tuple(
        (move.kind, (*move.key, *field[len(move.field) :]))
        for move in FIELD_MAPPINGS
        if field[: len(move.field)] == move.field
    )


def v1alpha1_field_of(kind: str, path: IndexedPath) -> IndexedPath | None:
    """Return the v1alpha1 field that corresponds to a path in a typed document, or None."""
    for move in FIELD_MAPPINGS:
        if move.kind == kind and path[: len(move.key)] == move.key:
            return (*move.field, *path[len(move.key) :])
    return None
