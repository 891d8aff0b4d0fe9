"""An in-process fake of the Kubernetes API with Nodes, pods, evictions and disruption budgets."""

import json
import ssl
from dataclasses import dataclass, field
from typing import Any

import httpx

from talos_stacks.clients.kubernetes import Client

Json = dict[str, Any]
URL = "https://127.0.0.1:6443"


def node(name: str, address: str, **metadata: Any) -> Json:
    status = {
        "addresses": [{"type": "InternalIP", "address": address}],
        "conditions": [{"type": "Ready", "status": "True"}],
        "nodeInfo": {"kubeletVersion": "v1.36.2"},
    }
    return {"metadata": {"name": name, **metadata}, "spec": {}, "status": status}


def pod(name: str, on: str, owner: str = "ReplicaSet", **metadata: Any) -> Json:
    owners = [{"kind": owner, "name": "it", "controller": True}] if owner else []
    return {
        "metadata": {"name": name, "namespace": "default", "uid": f"uid-{name}", "ownerReferences": owners, **metadata},
        "spec": {"nodeName": on},
        "status": {"phase": "Running"},
    }


@dataclass
class Api:
    """The state of the fake API server.

    Attributes:
        budget: How many more evictions are allowed; None for no limit.
        fails: How many of the next requests fail to connect.
        refusals: The HTTP status for each of the next evictions.
        arrivals: The pod that is scheduled to the Node when the pod of this name is evicted.
        others: Further objects, by resource.
    """

    nodes: dict[str, Json] = field(default_factory=dict)
    pods: list[Json] = field(default_factory=list)
    budget: int | None = None
    fails: int = 0
    refusals: list[int] = field(default_factory=list)
    arrivals: dict[str, Json] = field(default_factory=dict)
    evicted: list[str] = field(default_factory=list)
    others: dict[str, list[Json]] = field(default_factory=dict)

    def client(self) -> Client:
        """Return a client of this server."""
        client = Client(URL, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        client._http = httpx.AsyncClient(transport=httpx.MockTransport(self._handle), base_url=URL)
        return client

    def _handle(self, request: httpx.Request) -> httpx.Response:
        if self.fails:
            self.fails -= 1
            raise httpx.ConnectError("connection refused")
        return self._route(request)

    def _route(self, request: httpx.Request) -> httpx.Response:
        match request.method, request.url.path.strip("/").split("/"):
            case "GET", ["api", "v1", "nodes"]:
                return httpx.Response(200, json={"items": list(self.nodes.values())})
            case "GET", ["api", "v1", "nodes", name] if name in self.nodes:
                return httpx.Response(200, json=self.nodes[name])
            case "PATCH", ["api", "v1", "nodes", name]:
                assert request.headers["content-type"] == "application/merge-patch+json"
                return self._patch_node(name, json.loads(request.content))
            case "GET", ["api", "v1", "pods"]:
                node_name = request.url.params["fieldSelector"].removeprefix("spec.nodeName=")
                return httpx.Response(200, json={"items": [p for p in self.pods if p["spec"]["nodeName"] == node_name]})
            case "GET", ["apis", _, _, plural] | ["api", "v1", plural] if plural in self.others:
                return httpx.Response(200, json={"items": self.others[plural]})
            case "GET", ["api", "v1", "namespaces", _, "pods"]:
                return httpx.Response(200, json={"items": self.pods})
            case "GET", ["api", "v1", "namespaces", _, "pods", name] if target := self._pod(name):
                return httpx.Response(200, json=target)
            case "POST", ["api", "v1", "namespaces", _, "pods", name, "eviction"]:
                return self._evict(name, json.loads(request.content))
        return status_response(404, "the server could not find the requested resource")

    def _patch_node(self, name: str, patch: Json) -> httpx.Response:
        if name not in self.nodes:
            return status_response(404, f'nodes "{name}" not found')
        self.nodes[name] = merge_patch(self.nodes[name], patch)
        return httpx.Response(200, json=self.nodes[name])

    def _pod(self, name: str) -> Json | None:
        return next((p for p in self.pods if p["metadata"]["name"] == name), None)

    def _evict(self, name: str, eviction: Json) -> httpx.Response:
        target = self._pod(name)
        if target is None:
            return status_response(404, f'pods "{name}" not found')
        if eviction["deleteOptions"].get("preconditions") not in (None, {"uid": target["metadata"]["uid"]}):
            return status_response(409, "the UID in the precondition does not match")
        if self.refusals:
            return status_response(self.refusals.pop(0), "a webhook denied the request")
        if self.budget == 0:
            return status_response(429, "Cannot evict pod as it would violate the pod's disruption budget.")
        self.budget = None if self.budget is None else self.budget - 1
        self.evicted.append(name)
        self.pods.remove(target)
        if name in self.arrivals:
            self.pods.append(self.arrivals.pop(name))
        return httpx.Response(201, json={"kind": "Status", "status": "Success"})


def status_response(code: int, message: str) -> httpx.Response:
    return httpx.Response(code, json={"kind": "Status", "message": message, "code": code})


def merge_patch(old: Any, patch: Any) -> Any:
    if not isinstance(old, dict) or not isinstance(patch, dict):
        return patch
    merged = {**old, **{key: merge_patch(old.get(key, {}), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}
