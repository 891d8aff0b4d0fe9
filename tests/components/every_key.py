"""Stacks that together set every key of the stack file."""

import copy
import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any
from zlib import crc32

import yaml

from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.topology.schema import stack_schema
from tests.checkout import ROOT
from tests.versions import DEFAULT, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_CONTRACT

_CASES_FILE = yaml.safe_load(Path(__file__).with_name("key_changes.yaml").read_text())
_CASES_FILE["stack"]["versions"] = DEFAULT
_CASES_FILE["edits"] |= {
    "versions.talos": NEXT_TALOS_PATCH,
    "versions.kubernetes": NEXT_KUBERNETES_PATCH,
    "versions.contract": PREVIOUS_CONTRACT,
}
_SCHEMA = stack_schema()
NEEDS_NO_PLATFORM = ("backup", "bootstrap", "imported", "remoteAccess", "secrets")
"""The sections that read files or connect to other hosts, and that no resource of a platform depends on."""
SLOW_SECTIONS = ("bootstrapNode", "kubelet", "manifests", "talosAccess")
Location = tuple[str | int, ...]


def section(kind: str, part: str) -> dict[str, Any]:
    """Return a section of key_changes.yaml, merged with the platform's own."""
    return {**_CASES_FILE[part], **_CASES_FILE["platforms"][kind].get(part, {})}


def stack(kind: str) -> Any:
    """Return a cluster that sets every key of a platform."""
    platform, cluster = copy.deepcopy(_CASES_FILE["platforms"][kind]), copy.deepcopy(_CASES_FILE["stack"])
    cluster["platform"] = {"kind": kind, **platform["platform"]}
    cluster["network"] |= platform.get("network", {})
    cluster["zones"] = platform.get("zones", cluster["zones"])
    for node in cluster["nodes"]:
        node |= copy.deepcopy(platform["node"] | (platform["worker"] if node["role"] == "worker" else {}))
    return cluster


def keys_of(schema: Any, parents: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield the path of every leaf key, with ``*`` for a list item or a user-defined name.

    ``parents`` holds the enclosing definitions, because user-defined data is recursive.
    """
    if not isinstance(schema, dict):
        return
    name = schema.get("$ref", "").rpartition("/")[2]
    if name and name not in parents:
        yield from keys_of(_SCHEMA["$defs"][name], (*parents, name))
    for key, child in schema.get("properties", {}).items():
        yield from [f"{key}.{inner}" for inner in keys_of(child, parents)] or [key]
    for child in (
        schema.get("items"),
        schema.get("additionalProperties"),
        *schema.get("patternProperties", {}).values(),
    ):
        yield from (f"*.{inner}" for inner in keys_of(child, parents))
    for child in itertools.chain(*(schema.get(keyword, ()) for keyword in ("anyOf", "allOf", "oneOf"))):
        yield from keys_of(child, parents)


@cache
def keys(kind: str) -> frozenset[str]:
    return frozenset(keys_of(_SCHEMA["$defs"][kind]))


@cache
def locations(kind: str) -> dict[str, Location]:
    """Return the location of each key in the cluster. If a key occurs several times, the last one wins."""
    result: dict[str, Location] = {}

    def visit(value: Any, key: str, location: Location) -> None:
        if key in keys(kind):
            result[key] = location
        elif isinstance(value, list):
            for index, child in enumerate(value):
                visit(child, f"{key}.*", (*location, index))
        elif isinstance(value, dict):
            for name, child in value.items():
                inner = f"{key}.{name}".lstrip(".")
                is_schema_key = any(f"{child}.".startswith(f"{inner}.") for child in keys(kind))
                visit(child, inner if is_schema_key else f"{key}.*", (*location, name))

    visit(stack(kind), "", ())
    return result


def edited(kind: str, key: str) -> Any:
    """Return the cluster with one key changed."""
    cluster = stack(kind)
    if key in section(kind, "instead"):
        return cluster | section(kind, "instead")[key]
    *parents, last = locations(kind)[key]
    container = cluster
    for step in parents:
        container = container[step]
    container.pop(_CASES_FILE["without"].get(key), None)
    if key in section(kind, "edits"):
        container[last] = section(kind, "edits")[key]
    elif isinstance(container[last], bool):
        container[last] = not container[last]
    elif isinstance(container[last], int):
        container[last] += 1
    elif isinstance(container[last], list) and len(container[last]) > 1:
        container[last].pop()
    else:
        del container[last]
    return cluster


def deployable(topology):
    kept = {key: value for key, value in topology.items() if key not in NEEDS_NO_PLATFORM}
    return kept | {"secrets": {"generate": True}}


def reduced(topology, *, has_volumes):
    """Return a stack that previews faster. A worker without volumes shows that its VM is guarded for its own sake."""
    kept = {key: value for key, value in deployable(topology).items() if key not in SLOW_SECTIONS}
    if "c" in kept.get("zones", ()):
        kept["zones"] = {"c": kept["zones"]["c"]}
    if "nodes" in kept:
        dropped = ("otherLinks",) if has_volumes else ("otherLinks", "volumes")
        kept["nodes"] = [{key: node[key] for key in node if key not in dropped} for node in kept["nodes"][2:]]
    return kept


def one_platform_for_each(cases: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return one pair of a platform and a key for each key. The platforms that have a key take turns."""
    kinds = defaultdict(list)
    for kind, key in cases:
        kinds[key].append(kind)
    return [(found[crc32(key.encode()) % len(found)], key) for key, found in kinds.items()]


def planned(cluster: Any) -> Plan:
    return make_plan(cluster, patches=ROOT / "patches")
