"""The API discovery documents, which kubectl requests first, in the unaggregated format that clients fall back to."""

from collections.abc import Sequence
from typing import Any

from talos_stacks.simulator.machine.mini_apiserver.objects import Kind
from talos_stacks.simulator.machine.mini_apiserver.rest import VERBS

_SHORT_NAMES = {"DaemonSet": "ds", "Pod": "po", "PodDisruptionBudget": "pdb"}
_NODES = {
    "name": "nodes",
    "singularName": "node",
    "shortNames": ["no"],
    "namespaced": False,
    "kind": "Node",
    "verbs": ["get", "list", "patch"],
}


def documents(kinds: Sequence[Kind]) -> dict[str, dict[str, Any]]:
    """Return the documents by path. They list Nodes and ``kinds``."""
    lists: dict[str, dict[str, Any]] = {}
    for kind in kinds:
        head = {"kind": "APIResourceList", "groupVersion": kind.api_version}
        resource = {"name": kind.plural, "singularName": kind.name.lower(), "kind": kind.name, "verbs": VERBS}
        resources = lists.setdefault(kind.root, {**head, "resources": [] if kind.group else [_NODES]})["resources"]
        if kind.name in _SHORT_NAMES:
            resource["shortNames"] = [_SHORT_NAMES[kind.name]]
        resources.append({**resource, "namespaced": kind.namespaced})
    groups = {kind.group: _group(kind) for kind in kinds if kind.group}
    return {
        "/api": {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []},
        "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": list(groups.values())},
        **{f"/apis/{name}": {"kind": "APIGroup", "apiVersion": "v1", **group} for name, group in groups.items()},
        **lists,
    }


def _group(kind: Kind) -> dict[str, Any]:
    version = {"groupVersion": kind.api_version, "version": kind.api_version.rpartition("/")[2]}
    return {"name": kind.group, "versions": [version], "preferredVersion": version}
