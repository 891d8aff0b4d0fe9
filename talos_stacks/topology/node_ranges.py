"""The nodes of a stack file in full, from how they are written in short: ranges, and defaults of roles and zones.

An entry with ``count: 3`` and ``name: worker`` is worker-01, worker-02 and worker-03, at addresses one after the other.
Another entry with the name of one of them says what is different there. What an entry leaves out, the ``nodes`` of its
zone say, and else those of its role.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any

from talos_stacks.findings import Finding, Path

_NOT_LINKS = ("addresses", "routes", "port", "bond", "bridge")
_MOST = 10_000


@dataclass(frozen=True)
class Entry:
    """One node in full; ``places`` says of its keys where in the file they are."""

    values: dict[str, Any]
    places: dict[str, Path]


@dataclass(frozen=True)
class NodeList:
    """A cluster with its nodes in full. Whatever is no node is passed on as it is, for who refuses it."""

    cluster: Any
    places: tuple[dict[str, Path], ...] = ()
    """Of each node: where its keys are in the file."""
    written: tuple[int, ...] = ()
    """Of each node: the entry that it comes from."""
    faults: tuple[Finding, ...] = ()
    """Ranges that are none."""

    def in_file(self, path: Path) -> Path:
        """Return where in the file something is, by its place in ``cluster``."""
        match path:
            case ("nodes", int(index), *rest) if index < len(self.written):
                if not rest:
                    return "nodes", self.written[index]
                here = self.places[index].get(str(rest[0]), ("nodes", self.written[index], rest[0]))
                return (*here, *rest[1:])
        return path


def in_full(cluster: Any) -> NodeList:
    """Return the value of a stack file's key ``cluster`` with an entry for each node; nothing is changed in place."""
    nodes = cluster.get("nodes") if isinstance(cluster, Mapping) else None
    if not isinstance(nodes, list | tuple):
        return NodeList(cluster)
    faults: list[Finding] = []
    found: list[tuple[int, Any]] = []
    members: dict[str, int] = {}
    for index, raw in enumerate(nodes):
        if not isinstance(raw, Mapping) or "count" not in raw:
            found.append((index, raw))
            continue
        if fault := _wrong(raw, index):
            faults.append(fault)
            found.append((index, {key: value for key, value in raw.items() if key not in ("count", "from")}))
            continue
        for member in _members(raw):
            members[member["name"]] = len(found)
            found.append((index, member))
    return _together(cluster, found, members, tuple(faults))


def machine_types(cluster: Any) -> dict[str, str]:
    """Return the machine types of the cluster's own roles, by their names."""
    roles = cluster.get("roles") if isinstance(cluster, Mapping) else None
    own = roles if isinstance(roles, Mapping) else {}
    return {str(name): str(mapping(role).get("machineType") or "worker") for name, role in own.items()}


def _together(
    cluster: Mapping[str, Any], found: list[tuple[int, Any]], members: dict[str, int], faults: tuple[Finding, ...]
) -> NodeList:
    """Give members of ranges what other entries say of them, and all what their zones and roles say."""
    entries: list[Entry | None] = [
        Entry(dict(raw), {str(key): ("nodes", index, str(key)) for key in raw}) if isinstance(raw, Mapping) else None
        for index, raw in found
    ]
    gone, of_ranges = set[int](), set(members.values())
    for position, entry in enumerate(entries):
        member = members.get(str(entry.values.get("name"))) if entry else None
        if entry is None or member is None or position in of_ranges:
            continue
        of_range = entries[member]
        assert of_range is not None  # noqa: S101 - a member is made of a mapping
        entries[member] = Entry({**of_range.values, **entry.values}, {**of_range.places, **entry.places})
        gone.add(position)
    kept = [position for position in range(len(entries)) if position not in gone]
    full = [_with_defaults(cluster, each) if (each := entries[position]) else None for position in kept]
    nodes = [each.values if each else found[position][1] for position, each in zip(kept, full, strict=True)]
    places = tuple(each.places if each else {} for each in full)
    return NodeList({**cluster, "nodes": nodes}, places, tuple(found[position][0] for position in kept), faults)


def _with_defaults(cluster: Mapping[str, Any], entry: Entry) -> Entry:
    values, places = entry.values, entry.places
    for table, key in (("zones", "zone"), ("roles", "role")):
        name = str(values.get(key))
        said = mapping(mapping(mapping(cluster.get(table)).get(name)).get("nodes"))
        values = {**said, **values}
        places = {**{str(each): (table, name, "nodes", str(each)) for each in said}, **places}
    return Entry(values, places)


def _wrong(raw: Mapping[str, Any], index: int) -> Finding | None:
    for key, least, cure in (("count", 1, "write how many machines there are"), ("from", 0, "write the first number")):
        value = raw.get(key, least)
        if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= _MOST:
            return Finding.at(
                ("nodes", index, key), value, "is no number of machines" if least else "is no number", cure
            )
    return None


def _members(raw: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    first, count = int(raw.get("from", 1)), int(raw["count"])
    width = max(2, len(str(first + count - 1)))
    same = {key: value for key, value in raw.items() if key not in ("count", "from")}
    for offset in range(count):
        counted = {key: later(same[key], offset) for key, later in _COUNTING.items() if key in same}
        yield {**same, **counted, "name": f"{same.get('name')}-{first + offset:0{width}}"}


def _later(value: Any, offset: int) -> Any:
    """Return an address, each of several, or a number that is so many further on; what is none stays as it is."""
    if isinstance(value, int) and not isinstance(value, bool):
        return value + offset
    if isinstance(value, list | tuple):
        return [_later(each, offset) for each in value]
    try:
        address, slash, prefix = str(value).partition("/")
        return f"{ip_address(address) + offset}{slash}{prefix}"
    except (ValueError, TypeError):
        return value


def _links_later(value: Any, offset: int) -> Any:
    """Return further links, with their VLANs, at addresses so many further on; of dummy links all have the same."""
    if isinstance(value, list | tuple):
        return [_links_later(each, offset) for each in value]
    if not isinstance(value, Mapping) or value.get("dummy"):
        return value
    own = {"addresses": _later(value["addresses"], offset)} if "addresses" in value else {}
    return {key: each if key in _NOT_LINKS else _links_later(each, offset) for key, each in value.items()} | own


_COUNTING = {"address": _later, "vmId": _later, "otherLinks": _links_later}
"""What is further on for each machine of a range, and how."""


def mapping(value: Any) -> Mapping[str, Any]:
    """Return a value as the mapping that it should be, empty where it is none."""
    return value if isinstance(value, Mapping) else {}
