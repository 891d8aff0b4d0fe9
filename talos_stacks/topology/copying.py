"""Turn a copy of a cluster into a second environment: what it leaves out, and which of its values must differ."""

import copy
import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.topology.claims import shared_keys
from talos_stacks.topology.loader import load
from talos_stacks.topology.node_ranges import expand_nodes
from talos_stacks.topology.stackfile.syntax import is_encrypted
from talos_stacks.topology.topology import Topology

_HISTORY = ("secrets", "imported", "kubeadm", "bootstrap")
"""The keys about where one cluster came from. Without ``secrets``, the copy generates its own."""
_NODE_HISTORY = ("adopt", "hold", "replaces")
_HARDWARE = ("serial", "wwid", "uuid", "mac", "addresses")
"""The keys of a node's disks and links that name one machine."""
_UNIQUE_DEVICE = re.compile(r"/dev/disk/by-(id|uuid)/")


def independent_copy(cluster: Mapping[str, Any], original: Topology, name: str) -> dict[str, Any]:
    """Return a cluster with another name, and without the secrets and the history of the original."""
    kept = {key: value for key, value in without_retiring_nodes(cluster).items() if key not in _HISTORY}
    if original.backup is False:  # Turning off the snapshots is a decision about one cluster's data.
        del kept["backup"]
    result = copy.deepcopy({**kept, "name": name})
    for path, value in reversed(list(values_in(result))):  # so that list indexes stay valid
        is_history = path[0] == "nodes" and path[-1] in _NODE_HISTORY and "data" not in path
        if is_history or is_encrypted(value):
            set_value(result, path, None)
    for path, value in list(values_in(result)):
        match path:
            case ("nodes", int(), "name") | ("bootstrapNode",) | ("waivers", int(), "node"):
                set_value(result, path, copied_node_name(value, original, name))
            case ("rollout", "after") if value:  # The original may already name its copy.
                entries = zip(value, original.rollout.after, strict=True)
                set_value(result, path, [entry for entry, predecessor in entries if predecessor.stack != name])
    return result


def without_retiring_nodes(cluster: Mapping[str, Any]) -> dict[str, Any]:
    return {**cluster, "nodes": [node for node in cluster["nodes"] if not node.get("retire")]}


def copied_node_name(node: str, original: Topology, cluster: str) -> str:
    """Return a node's name in the copy. It always differs, because patches/node/ is shared by all stacks."""
    renamed = re.sub(rf"(?<![^-]){re.escape(original.name)}(?![^-])", cluster, node, count=1)
    return f"{cluster}-{node}" if renamed == node else renamed


def keys_to_change(cluster: Mapping[str, Any], original: Topology, stack: str) -> dict[Path, str]:
    """Return what each key names that an ``independent_copy`` still shares. Raises TopologyError.

    A value that follows from others is left out, such as a VM ID that comes from the node's address.
    """
    values, nodes = dict(values_in(cluster)), expand_nodes(cluster)
    claimed = {nodes.file_path(path): thing for path, thing in shared_keys(load(cluster, stack=stack), original)}
    keys = {}
    for path, value in values.items():
        is_switch = isinstance(value, bool) or path[-1] == "open"
        if (thing := claimed.get(path) or _unmarked_thing(path, values)) and not is_switch:
            keys[path] = thing
    return keys


def _unmarked_thing(path: Path, values: Mapping[Path, Any]) -> str:
    """Return what a key names that must differ, although two stacks that share it get no finding, or else ""."""
    match path:
        case ("apiServer", "loadBalancers"):
            return "load balancer address"
        case ("platform", "gateway", "address") if ("platform", "gateway", "ip") in values:
            return "public address"
        case ("nodes", int(), *inner) if inner and inner[0] != "data":
            if inner[-1] in _HARDWARE or (isinstance(values[path], str) and _UNIQUE_DEVICE.match(values[path])):
                return "addresses" if inner[-1] == "addresses" else "hardware"
    return ""


def values_in(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield every value below a mapping or a list with its path, each after those that it contains."""
    children = value.items() if isinstance(value, Mapping) else enumerate(value) if isinstance(value, list) else ()
    for key, child in children:
        yield from values_in(child, (*path, key))
        yield (*path, key), child


def set_value(cluster: dict[str, Any], path: Path, value: Any) -> None:
    """Set a value, or remove its key for None. Raises LookupError, TypeError or AttributeError for a wrong path."""
    parent: Any = cluster
    for key in path[:-1]:
        parent = parent[key] if isinstance(key, int) else parent.setdefault(key, {})
    if value is not None:
        parent[path[-1]] = value
    elif isinstance(parent, list):
        del parent[int(path[-1])]
    else:
        parent.pop(path[-1], None)
