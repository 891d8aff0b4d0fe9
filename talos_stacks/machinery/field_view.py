"""Read the typed documents of a config as the v1alpha1 fields that they replace, merged as Talos merges them.

Callers can then look up a setting by one path, whichever format the config has.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from talos_stacks.machinery.fields import ANY, FIELD_MAPPINGS, MAPPINGS_BY_KIND, FieldMapping, Path
from talos_stacks.machinery.values import deep_copy, get

Fields = dict[str, Any]
_Values = Mapping[str, Any]
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_DISK_SELECTOR_PREFIX = 'disk.dev_path == "'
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
