"""The requests to an API server.

The calls are `readyz cp1`, `list pods`, `get nodes/w1`, `cordon w1`, `uncordon w1`, `annotate w1`, `evict app-w1`,
`connect POD`, and `create`, `apply`, `patch` or `delete` with a target such as nodes/w1.
"""

import asyncio
import re
from functools import partial

from talos_stacks.lifecycle.workload.presets import field_of
from tests.clients.kubernetes.server import merge_patch
from tests.clients.kubernetes.store import discover
from tests.memory_cluster.calls import Call
from tests.memory_cluster.errors import HttpError

_PATH = re.compile(
    r"/(?:api|apis/(?P<group>[^/]+))/[^/]+(?:/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<plural>[^/]+)(?:/(?P<name>[^/]+))?(?P<eviction>/eviction)?"
)
_PROXY = re.compile(r"/api/v1/namespaces/[^/]+/pods/(?P<pod>[^/:]+):(?P<port>\d+)/proxy/")
_DIAL_SECONDS = 30
_CUSTOM_GROUP = re.compile(r"/apis/([^/]+\.[^/]+(?<!\.k8s\.io))/[^/]+")
_FIELDS = ("spec.nodeName", "status.phase", "involvedObject.uid", "type", "metadata.name")
"""What a field selector may name."""
_ALARMS = {"NOSPACE": "etcdserver: mvcc: database space exceeded", "CORRUPT": "etcdserver: corrupt cluster"}


async def serve(machine, request, body):
    cluster = machine.cluster
    is_change = request.method != "GET" and "dryRun" not in request.url.params
    name, target, handler = _route(machine, request, body)

    def respond():
        if not (machine.serves_api and machine.etcd_leader):
            raise HttpError(500, "etcdserver: request timed out")
        if is_change and cluster.etcd.alarms:
            raise HttpError(500, _ALARMS[cluster.etcd.alarms[0][1]])
        cluster.workloads.reconcile()
        return handler()

    call = Call(name, target, server=machine.name, request=body, is_change=is_change, query=request.url.params)
    try:
        return await cluster.serve(call, respond)
    except HttpError as error:
        if str(error).endswith("i/o timeout"):
            await asyncio.sleep(_DIAL_SECONDS)
        raise


def _route(machine, request, body):
    cluster = machine.cluster
    path = request.url.path
    if handler := cluster.handlers.get(f"{request.method} {path}"):
        return request.method, path, partial(handler, machine, request)
    if request.method in ("POST", "PUT", "PATCH") and "fieldManager" not in request.url.params:
        cluster.fail_test(f"{request.method} {path} names no field manager")
    if path == "/readyz":
        return "readyz", machine.name, dict
    if proxy := _PROXY.fullmatch(path):
        return "connect", proxy["pod"], partial(_dial, machine, proxy["pod"], proxy["port"])
    if discovered := discover(path):
        return "discover", path, lambda: discovered
    if group := _CUSTOM_GROUP.fullmatch(path):
        return "discover", group[1], partial(_discover_custom, cluster, group[1])
    parts = _PATH.fullmatch(path) or cluster.fail_test(f"unknown request {request.method} {path}")
    return _ObjectRequest(cluster, parts, request.url.params, body).route(request.method)


def _dial(machine, name, port):
    """Answer as kube-apiserver 1.34.3 did with Flannel, for a pod in which nothing listens."""
    cluster = machine.cluster
    if name not in cluster.kubernetes.pods:
        raise HttpError(404, f'pods "{name}" not found')
    pod = cluster.kubernetes.pods[name]
    if "podIP" not in pod["status"]:
        raise HttpError(400, "address not allowed")
    is_cut = {machine.name, pod["spec"]["nodeName"]} in cluster.workloads.cut
    reason = cluster.workloads.dial_error if is_cut else "connect: connection refused"
    raise HttpError(503, f"error trying to reach service: dial tcp {pod['status']['podIP']}:{port}: {reason}")


def _discover_custom(cluster, group):
    plurals = [name.removesuffix(f".{group}") for name in cluster.kubernetes.objects if name.endswith(f".{group}")]
    resources = [{"name": plural, "kind": plural.removesuffix("s").title(), "namespaced": True} for plural in plurals]
    return {"resources": resources or _not_installed()}


def _not_installed():
    raise HttpError(404, "the server could not find the requested resource")


class _ObjectRequest:
    def __init__(self, cluster, parts, query, body):
        group = parts["group"] or ""
        self._is_custom = "." in group and not group.endswith(".k8s.io")
        self._resource = f"{parts['plural']}.{group}" if self._is_custom else parts["plural"]
        self._cluster = cluster
        self._kubernetes = cluster.kubernetes
        self._parts = parts
        self._name = parts["name"]
        self._query = query
        self._body = body

    def route(self, method):
        target = f"{self._resource}/{self._name}"
        match method:
            case "GET":
                return ("get", target, self._get) if self._name else ("list", self._resource, self._list)
            case "POST" if self._parts["eviction"]:
                return "evict", self._name, self._evict
            case "POST":
                return "create", f"{self._resource}/{self._body['metadata']['name']}", self._create
            case "PATCH" if self._resource == "nodes":
                return _name_node_patch(self._body), self._name, self._patch_node
            case "PATCH" if "force" in self._query:
                return "apply", target, self._apply
            case "PATCH":
                return "patch", target, self._patch
            case "DELETE":
                return "delete", target, partial(self._delete, self._body)
        return self._cluster.fail_test(f"unknown request {method} {target}")

    def _objects(self):
        if self._resource not in self._kubernetes.objects:
            if self._is_custom:
                _not_installed()
            self._cluster.fail_test(f"unknown resource {self._resource}")
        if self._resource == "leases":
            for machine in self._cluster.machines.values():
                if machine.runs_kubelet and machine.name in self._kubernetes.nodes:
                    self._kubernetes.renew_lease(machine.name)
        return self._kubernetes.objects[self._resource]

    def _is_selected(self, item):
        metadata = item["metadata"]
        values = {**metadata.get("labels", {}), **{path: field_of(item, path) for path in _FIELDS}}
        terms = f"{self._query.get('labelSelector', '')},{self._query.get('fieldSelector', '')}".split(",")
        for term in filter(None, terms):
            key, has_value, value = term.partition("=")
            if key not in values or (has_value and values[key] != value):
                return False
        return self._parts["namespace"] in (None, metadata.get("namespace"))

    def _list(self):
        items = list(filter(self._is_selected, self._objects().values()))
        start = int(self._query.get("continue", 0))
        end = start + int(self._query.get("limit", len(items)))
        metadata = {"resourceVersion": str(self._cluster.etcd.revision)}
        if end < len(items):
            metadata["continue"] = str(end)
        return {"metadata": metadata, "items": items[start:end]}

    def _get(self):
        item = self._objects().get(self._name)
        if item is None or not self._is_selected(item):
            raise HttpError(404, f'{self._resource} "{self._name}" not found')
        return item

    def _create(self):
        if self._body["metadata"]["name"] in self._objects():
            raise HttpError(409, "the object already exists")
        item = merge_patch(self._body, {"metadata": {"namespace": self._parts["namespace"]}})
        if self._resource == "pods":
            self._cluster.workloads.admit(item)
        if self._resource == "configmaps":
            item["metadata"]["resourceVersion"] = "1"
        self._kubernetes.add(self._resource, item)
        return item

    def _apply(self):
        """Replace the object. Fields have no owners here, so there is no conflict."""
        item = merge_patch(self._body, {"metadata": {"uid": f"uid-{self._name}"}})
        if "dryRun" not in self._query:
            self._objects()[self._name] = item
        return item

    def _patch(self):
        item = merge_patch(self._get(), self._body)
        if self._resource == "configmaps":
            version = self._get()["metadata"].get("resourceVersion", "1")
            if self._body.get("metadata", {}).get("resourceVersion") not in (None, version):
                raise HttpError(409, "the object has been modified; please apply your changes to the latest version")
            item["metadata"] = item["metadata"] | {"resourceVersion": str(int(version) + 1)}
        self._kubernetes.add(self._resource, item)
        return self._get()

    def _patch_node(self):
        item = self._get()
        self._kubernetes.patch_node(self._name, self._body, self._query["fieldManager"])
        return item

    def _evict(self):
        if self._name in self._kubernetes.protected or self._cluster.workloads.budgets.is_protected(self._get()):
            raise HttpError(429, "Cannot evict pod as it would violate the pod's disruption budget.")
        self._delete(self._body["deleteOptions"])

    def _delete(self, options):
        if options.get("preconditions") not in (None, {"uid": self._get()["metadata"].get("uid")}):
            raise HttpError(409, "the UID in the precondition does not match")
        del self._objects()[self._name]


def _name_node_patch(patch):
    if "unschedulable" not in patch.get("spec", {}):
        return "annotate"
    return "cordon" if patch["spec"]["unschedulable"] else "uncordon"
