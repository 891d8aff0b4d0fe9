"""Merge a cluster with the shared files that it extends: mappings merge, null unsets, and other values replace."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import reduce
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding
from talos_stacks.topology.key_tree import EXTENDS, KeyTree
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.layers import FileReader, Layer, read_layers
from talos_stacks.topology.stackfile.origins import ValueOrigins

_UNSET = object()


@dataclass(frozen=True)
class MergedCluster:
    """A cluster as one stack file without ``extends`` would have it."""

    values: Any = field(repr=False)
    origins: ValueOrigins
    layers: tuple[Layer, ...] = ()
    """The shared files."""
    emptied: tuple[Finding, ...] = ()
    """The warnings about keys without a value that remove an inherited one."""

    @property
    def misread(self) -> tuple[Finding, ...]:
        """The inherited values that would not mean in a stack file what they appear to."""
        return tuple(
            self.origins.locate(finding)
            for layer in self.layers
            for finding in layer.misread
            if self.origins.inherited.get(finding.location.path) == layer.file
        )


def has_extends(cluster: object) -> bool:
    """Return whether a raw cluster has yet to be merged."""
    return EXTENDS in mapping(cluster)


def merge_cluster(own: Layer, read: FileReader) -> MergedCluster:
    """Apply a cluster's own settings on top of its shared files. Raises StackFileError."""
    if not has_extends(own.values):
        return MergedCluster(own.values, ValueOrigins(own.file, own.lines))
    shared = read_layers(own, read)
    merged: dict[str, Any] = reduce(_merge, (layer.values for layer in (*shared, own)), {})
    del merged[EXTENDS]
    last = {path: layer for layer in (*shared, own) for path, _ in walk(layer.values)}
    sources = {path: last[path] for path, _ in walk(merged)}
    origins = ValueOrigins(
        own.file,
        {path: layer.lines.get(path, 0) for path, layer in sources.items()},
        {path: layer.file for path, layer in sources.items() if layer is not own},
    )
    emptied = tuple(_emptied_keys(merged, (*shared, own)))
    return MergedCluster(_without_unset(merged, cluster_keys(merged)), origins, shared, emptied)


def _emptied_keys(merged: dict[str, Any], layers: Sequence[Layer]) -> Iterator[Finding]:
    """Report the keys that may unset a value by accident, as when their only child is commented out."""
    unset = [path for path, value in walk(merged) if value is _UNSET]
    if not unset:
        return
    values = {layer.file: dict(walk(layer.values)) for layer in layers}
    for path in unset:
        *_, previous, last = [layer for layer in layers if path in values[layer.file]]
        if path in last.blank and values[previous.file][path] is not None:
            message = f"has no value, which removes the setting of {previous.file}"
            yield last.finding(path, message, "to inherit that setting, delete this key; to remove it, write null")


def _merge(base: Any, override: Any) -> Any:
    if not isinstance(override, dict):
        return override
    merged = dict(mapping(base))
    for key, value in override.items():
        merged[key] = _UNSET if value is None and key in merged else _merge(merged.get(key), value)
    return {key: merged[key] for key in sorted(merged, key=str)}  # the order in which Pulumi passes a mapping


def _without_unset(values: Any, tree: KeyTree | None) -> Any:
    """Drop the unset keys. A null that overrides nothing stays where it is a valid value, as in a chart's values."""
    if not isinstance(values, dict):
        return values
    types = {key: child for key, child, _ in tree.children(values)} if tree else {}
    result = {}
    for key, value in values.items():
        is_needless_null = value is None and key in types and not types[key].accepts(None)
        if value is not _UNSET and not is_needless_null:
            result[key] = _without_unset(value, types.get(key))
    return result
