"""Expand node ranges, and apply the node defaults of zones and roles.

An entry with ``count: 3`` and ``name: worker`` becomes worker-01, worker-02 and worker-03, with consecutive addresses.
Another entry with one of those names overrides keys for that node. Missing keys come from the ``nodes`` defaults of
the node's zone, and then from those of its role.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any

from talos_stacks.findings import Finding, Path

_LEAF_KEYS = ("addresses", "routes", "port", "bond", "bridge")
MAX_COUNT = 10_000
RANGE_KEYS = {"count": 1, "from": 0}
"""The keys that only a range of nodes has, each with its minimum."""


@dataclass(frozen=True)
class Entry:
    """One expanded node. ``places`` maps each of its keys to the path in the file that sets it."""

    values: dict[str, Any]
    places: dict[str, Path]


@dataclass(frozen=True)
class NodeList:
    """A raw cluster with its nodes expanded. Invalid entries are passed through for validation to reject."""

    cluster: Any
    places: tuple[dict[str, Path], ...] = ()
    """For each node, the file path of each of its keys."""
    entry_indexes: tuple[int, ...] = ()
    """For each node, the index of the entry that it comes from."""
    errors: tuple[Finding, ...] = ()
    """Errors in ``count`` and ``from``."""

    def file_path(self, path: Path) -> Path:
        """Map a path in the expanded ``cluster`` to its path in the file."""
        match path:
            case ("nodes", int(index), *rest) if index < len(self.entry_indexes):
                if not rest:
                    return "nodes", self.entry_indexes[index]
                source = self.places[index].get(str(rest[0]), ("nodes", self.entry_indexes[index], rest[0]))
                return (*source, *rest[1:])
        return path


def expand_nodes(cluster: Any) -> NodeList:
    """Expand the ``cluster`` value of a stack file to one entry per node. The input is not modified."""
    nodes = cluster.get("nodes") if isinstance(cluster, Mapping) else None
    if not isinstance(nodes, list | tuple):
        return NodeList(cluster)
    errors: list[Finding] = []
    expanded: list[tuple[int, Any]] = []
    members: dict[str, int] = {}
    in_ranges = sum(_count(raw) for raw in nodes)
    for index, raw in enumerate(nodes):
        if not isinstance(raw, Mapping) or "count" not in raw:
            expanded.append((index, raw))
            continue
        if error := _range_error(raw, index, in_ranges):
            errors.append(error)
            expanded.append((index, {key: value for key, value in raw.items() if key not in RANGE_KEYS}))
            continue
        for member in _members(raw):
            members[member["name"]] = len(expanded)
            expanded.append((index, member))
    return _apply_overrides(cluster, expanded, members, tuple(errors))


def machine_types(cluster: Any) -> dict[str, str]:
    """Return the machine type of each custom role, by role name."""
    custom = mapping(mapping(cluster).get("roles"))
    return {str(name): str(mapping(role).get("machineType") or "worker") for name, role in custom.items()}


def _apply_overrides(
    cluster: Mapping[str, Any], expanded: list[tuple[int, Any]], members: dict[str, int], errors: tuple[Finding, ...]
) -> NodeList:
    """Merge override entries into the range members that they name, then apply the zone and role defaults."""
    entries: list[Entry | None] = [
        Entry(dict(raw), {str(key): ("nodes", index, str(key)) for key in raw}) if isinstance(raw, Mapping) else None
        for index, raw in expanded
    ]
    merged, member_positions = set[int](), set(members.values())
    for position, entry in enumerate(entries):
        member = members.get(str(entry.values.get("name"))) if entry else None
        if entry is None or member is None or position in member_positions:
            continue
        base = entries[member]
        assert base is not None  # noqa: S101 - a range member is always a mapping
        entries[member] = Entry({**base.values, **entry.values}, {**base.places, **entry.places})
        merged.add(position)
    remaining = [position for position in range(len(entries)) if position not in merged]
    full = [_with_defaults(cluster, node) if (node := entries[position]) else None for position in remaining]
    nodes = [node.values if node else expanded[position][1] for position, node in zip(remaining, full, strict=True)]
    key_paths = tuple(node.places if node else {} for node in full)
    return NodeList(
        {**cluster, "nodes": nodes}, key_paths, tuple(expanded[position][0] for position in remaining), errors
    )


def _with_defaults(cluster: Mapping[str, Any], entry: Entry) -> Entry:
    values, key_paths = entry.values, entry.places
    for table, key in (("zones", "zone"), ("roles", "role")):
        name = str(values.get(key))
        defaults = mapping(mapping(mapping(cluster.get(table)).get(name)).get("nodes"))
        values = {**defaults, **values}
        key_paths = {**{str(field): (table, name, "nodes", str(field)) for field in defaults}, **key_paths}
    return Entry(values, key_paths)


def _count(raw: object) -> int:
    count = mapping(raw).get("count")
    return count if isinstance(count, int) and 0 < count <= MAX_COUNT else 0


def _range_error(raw: Mapping[str, Any], index: int, in_ranges: int) -> Finding | None:
    for (key, minimum), noun in zip(RANGE_KEYS.items(), ("node count", "starting number"), strict=True):
        value = raw.get(key, minimum)
        if isinstance(value, bool) or not isinstance(value, int) or not minimum <= value <= MAX_COUNT:
            hint = f"use an integer from {minimum} to {MAX_COUNT}"
            return Finding.at(("nodes", index, key), value, f"is not a valid {noun}", hint)
    if in_ranges > MAX_COUNT:
        message = f"makes {in_ranges} nodes with the other ranges"
        return Finding.at(("nodes", index, "count"), raw["count"], message, f"use at most {MAX_COUNT} in all")
    return None


def _members(raw: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    first, count = int(raw.get("from", 1)), int(raw["count"])
    width = max(2, len(str(first + count - 1)))
    shared = {key: value for key, value in raw.items() if key not in RANGE_KEYS}
    for offset in range(count):
        counted = {key: increment(shared[key], offset) for key, increment in _INCREMENTED_KEYS.items() if key in shared}
        yield {**shared, **counted, "name": f"{shared.get('name')}-{first + offset:0{width}}"}


def _increment(value: Any, offset: int) -> Any:
    """Add ``offset`` to a number, an address or each address in a list. Other values are returned unchanged."""
    if isinstance(value, int) and not isinstance(value, bool):
        return value + offset
    if isinstance(value, list | tuple):
        return [_increment(item, offset) for item in value]
    try:
        address, slash, prefix = str(value).partition("/")
        return f"{ip_address(address) + offset}{slash}{prefix}"
    except ValueError, TypeError:
        return value


def _increment_links(value: Any, offset: int) -> Any:
    """Add ``offset`` to the addresses of additional links and their VLANs. Dummy links keep their addresses."""
    if isinstance(value, list | tuple):
        return [_increment_links(item, offset) for item in value]
    if not isinstance(value, Mapping) or value.get("dummy"):
        return value
    addresses = {"addresses": _increment(value["addresses"], offset)} if "addresses" in value else {}
    return {
        key: item if key in _LEAF_KEYS else _increment_links(item, offset) for key, item in value.items()
    } | addresses


_INCREMENTED_KEYS = {"address": _increment, "vmId": _increment, "otherLinks": _increment_links}
"""The keys that count up within a range, and the function that increments each."""


def is_counted(entry: object, key: str) -> bool:
    """Return whether a key of a node's entry defines a range, or counts up within one."""
    return key in RANGE_KEYS or (key in _INCREMENTED_KEYS and "count" in mapping(entry))


def mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}
