"""The API discovery documents, which kubectl requests first. They list only Nodes."""

from collections.abc import Mapping
from typing import Any

_NODES = {
    "name": "nodes",
    "singularName": "node",
    "shortNames": ["no"],
    "namespaced": False,
    "kind": "Node",
    "verbs": ["get", "list", "patch"],
}
DISCOVERY: Mapping[str, Mapping[str, Any]] = {
    "/api": {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []},
    "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": []},
    "/api/v1": {"kind": "APIResourceList", "groupVersion": "v1", "resources": [_NODES]},
}
"""The documents by path, in the unaggregated format that clients fall back to."""
