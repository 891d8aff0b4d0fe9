"""Hypothesis strategies that mutate the example and fixture topologies with values taken from other stack files."""

import copy
from collections import defaultdict
from functools import lru_cache
from pathlib import Path
from typing import Any

import yaml
from hypothesis import strategies as st

from talos_stacks.topology.node_ranges import expand_nodes
from tests.topology.stacks import FOLDERS, cluster, clusters, stack_files
from tests.versions import CONTRACT, KUBERNETES, TALOS

KeyPath = tuple[str | int, ...]
_NAME_KEYED_MAPS = {("images",), ("zones",), ("nodes", "*", "disks"), ("platform", "volumes")}
"""Maps whose keys are user-defined names, which are all treated alike."""
JUNK: st.SearchStrategy[Any] = st.sampled_from(
    [
        *(None, True, False, 0, 1, -1, 65536, 10**30, 0.5, "", " ", "off", "010", "2001-01-01", "1e3", "0x1f", "~"),
        *(
            "10.0.0.0/8",
            "192.168.1.120",
            "fd00::1",
            "fd00::/64",
            "https://x.example.net:6443",
            "x" * 300,
            "é",
            "\u2028",
        ),
        *(
            [],
            {},
            [[]],
            {"": 1},
            ["a", "a"],
            "{{ node.name }}",
            "$patch",
            "a: b\n- c",
            "'\"",
            "-----BEGIN PRIVATE KEY-----",
        ),
    ]
)
VERSIONS = [
    {"talos": talos, "kubernetes": kubernetes, "contract": contract}
    for talos, kubernetes in (
        (TALOS, KUBERNETES),
        ("v1.13.9", "v1.36.2"),
        ("v1.12.4", "v1.35.0"),
        ("v1.11.6", "v1.33.1"),
        ("v1.10.9", "v1.32.0"),
    )
    for contract in (CONTRACT, "v1.13", "v1.12", "v1.11", "v1.10")
]


@lru_cache(maxsize=1)
def bases() -> dict[str, Any]:
    """Return every valid stack by name, reduced to its control planes and one node per role, zone and image."""
    files = {path.name: yaml.safe_load(path.read_text()) for path in clusters()}
    stacks = {name: _reduce_nodes(file["config"]["talos-stacks:cluster"]) for name, file in files.items()}
    return stacks | {path.name: _reduce_nodes(cluster(path)) for path in stack_files("valid")}


def _reduce_nodes(raw: Any) -> Any:
    raw = copy.deepcopy(expand_nodes(raw).cluster)
    counts: dict[tuple[str | None, ...], int] = defaultdict(int)
    nodes = []
    for node in raw["nodes"]:
        key = (node["role"], node.get("zone"), node.get("image"))
        counts[key] += 1
        if node["role"] == "controlplane" or counts[key] == 1:
            nodes.append(node)
    raw["nodes"] = nodes
    return raw


@lru_cache(maxsize=1)
def _known_values() -> dict[tuple[str, ...], list[Any]]:
    """Return the values that occur at each path pattern in any stack file, valid or not."""
    by_pattern: dict[tuple[str, ...], list[Any]] = defaultdict(list)
    files = [cluster(path) for folder in FOLDERS for path in stack_files(folder) if _is_readable(path)]
    for raw in [*bases().values(), *files]:
        for key_path in all_paths(raw):
            if key_path:
                by_pattern[_path_pattern(key_path)].append(value_at(raw, key_path))
    return {pattern: _distinct(values) for pattern, values in sorted(by_pattern.items())}


def _is_readable(path: Path) -> bool:
    try:
        return isinstance(cluster(path), dict)
    except yaml.YAMLError, KeyError, TypeError:
        return False


def _distinct(values: list[Any]) -> list[Any]:
    return list({repr(value): value for value in values}.values())


def all_paths(value: Any, prefix: KeyPath = ()) -> list[KeyPath]:
    """Return all paths in a value, starting with the empty path."""
    inner = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [prefix, *(key_path for key, child in inner for key_path in all_paths(child, (*prefix, key)))]


def value_at(value: Any, key_path: KeyPath) -> Any:
    """Return the value at a path."""
    for step in key_path:
        value = value[step]
    return value


def _path_pattern(key_path: KeyPath) -> tuple[str, ...]:
    pattern: tuple[str, ...] = ()
    for step in key_path:
        pattern = (*pattern, "*" if isinstance(step, int) or pattern in _NAME_KEYED_MAPS else str(step))
    return pattern


@st.composite
def topologies(draw: st.DrawFn) -> Any:
    """Draw a topology with one to four mutations. It may be valid or invalid."""
    raw = copy.deepcopy(draw(st.sampled_from(list(bases().values()))))
    for _ in range(draw(st.integers(1, 4))):
        draw(st.sampled_from([_set, _set, _set, _add, _add, _remove, _add_node, _set_versions, _set_junk]))(draw, raw)
    return raw


def _set(draw: st.DrawFn, raw: Any) -> None:
    """Replace a value with one that another stack file has at the same path."""
    key_path = draw(
        st.sampled_from(
            [key_path for key_path in all_paths(raw) if key_path and _path_pattern(key_path) in _known_values()]
        )
    )
    value_at(raw, key_path[:-1])[key_path[-1]] = copy.deepcopy(
        draw(st.sampled_from(_known_values()[_path_pattern(key_path)]))
    )


def _add(draw: st.DrawFn, raw: Any) -> None:
    """Add a key that another stack file has in the same map."""
    parent = draw(
        st.sampled_from([key_path for key_path in all_paths(raw) if isinstance(value_at(raw, key_path), dict)])
    )
    keys = [pattern for pattern in _known_values() if pattern[:-1] == _path_pattern(parent) and pattern[-1] != "*"]
    if keys:
        pattern = draw(st.sampled_from(keys))
        value_at(raw, parent)[pattern[-1]] = copy.deepcopy(draw(st.sampled_from(_known_values()[pattern])))


def _remove(draw: st.DrawFn, raw: Any) -> None:
    key_path = draw(st.sampled_from([key_path for key_path in all_paths(raw) if key_path]))
    del value_at(raw, key_path[:-1])[key_path[-1]]


def _add_node(draw: st.DrawFn, raw: Any) -> None:
    nodes = raw.get("nodes")
    if isinstance(nodes, list) and nodes and all(isinstance(node, dict) for node in nodes):
        node = copy.deepcopy(draw(st.sampled_from(nodes)))
        number = draw(st.integers(200, 250))
        address = str(node.get("address", "")).rpartition(".")[0]
        role = draw(st.sampled_from(["worker", "controlplane"]))
        nodes.insert(
            draw(st.integers(0, len(nodes))),
            node | {"name": f"n{number}", "address": f"{address}.{number}", "role": role},
        )


def _set_versions(draw: st.DrawFn, raw: Any) -> None:
    raw["versions"] = dict(draw(st.sampled_from(VERSIONS)))


def _set_junk(draw: st.DrawFn, raw: Any) -> None:
    key_path = draw(st.sampled_from([key_path for key_path in all_paths(raw) if key_path]))
    value_at(raw, key_path[:-1])[key_path[-1]] = copy.deepcopy(draw(JUNK))
