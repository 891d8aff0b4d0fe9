"""Check for clients that reach the API through a proxy on their own node, which a Talos worker does not have."""

import re
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.clients.kubernetes.config_maps import config_map_names
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Location
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.cluster import convert_endpoint, is_loopback
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.migration.kubeadm.static_pods import is_local_proxy

_API_PORT = str(KUBERNETES_API_PORT)
_KUBEPRISM_PORT = "7445"
_HOST = "KUBERNETES_SERVICE_HOST"
_PORT = "KUBERNETES_SERVICE_PORT"
_LOOPBACK = r"(?<![\w.-])(localhost|127(?:\.\d+){3}|\[::1\])"
_API_ADDRESS = re.compile(rf"{_LOOPBACK}:({_API_PORT})\b")
_URL_VALUE = rf"[\"']?\s*[:=]\s*[\"']?https://{_LOOPBACK}:(\d+)"
_API_SETTING = re.compile(rf"(?:\bmaster|apiserver){_URL_VALUE}")
"""A flag or key whose name says that it is the API, at any port."""
_SERVER = re.compile(rf"\bserver{_URL_VALUE}")
"""The API only in a kubeconfig. Other programs use the same word for their own servers."""
_KUBECONFIG_CLUSTER = re.compile(r"\bcluster[\"']?\s*:")
_USUAL_CONFIG_MAPS = ("kube-proxy", "kubernetes-services-endpoint")
"""Where kube-proxy and Calico have the address."""
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def check_addresses(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a loopback address of the API in a workload, or in a ConfigMap that a workload uses."""
    users: dict[str, list[Workload]] = {}
    for workload in cluster.workloads:
        if workload.pod.get("hostNetwork") or len(workload.pod.get("containers") or ()) == 1:  # or else a sidecar's
            yield from _check_workload(cluster, workload)
        for name in _config_maps_of(workload):
            users.setdefault(name, []).append(workload)
    provided = {name_of(item): item for item in cluster.all("ConfigMap")}
    for name, config_map in provided.items():
        if name in users or _is_usual(name):
            yield from _check_config_map(cluster, config_map, users.get(name, []))
    missing = [name for name in users if _is_usual(name) and name not in provided]
    for name in () if cluster.all("ConfigMapList") else missing:
        namespace, _, short = name.rpartition("/")
        hint = f"pass the output of `kubectl -n {namespace} get configmap {short} -o yaml`, or --kubeconfig"
        yield unknown(INPUT, f"the ConfigMap {name}, which may have the API's address, was not provided", hint, name)


def check_proxies(cluster: PreflightCluster) -> Iterator[Finding]:
    """Warn that a local proxy forwards to fewer API servers with each control plane node that is removed."""
    proxy = next(filter(is_local_proxy, cluster.other_pods), None)
    if proxy:
        message = "forwards only to the kubeadm API servers, so a kubelet that uses it ends up with just the last one"
        hint = "set `server` in /etc/kubernetes/kubelet.conf to the cluster endpoint and restart the kubelet, if needed"
        yield warning(location_of(proxy), message, hint)


def _check_workload(cluster: PreflightCluster, workload: Workload) -> Iterator[Finding]:
    for container in workload.containers:
        variables = {str(entry.get("name")): entry.get("value") for entry in container.get("env") or ()}
        addresses = list(_variable_address(variables))
        if workload.pod.get("hostNetwork"):
            addresses += _addresses_in(container)
        if address := _first_missing(addresses, [workload]):
            location = location_of(workload.source, "containers", str(container.get("name")))
            hint = f"change it to {_endpoint(cluster)} in the workload, or in the values of its chart"
            yield _problem(location, address, hint, name_of(workload.source))
            return


def _check_config_map(cluster: PreflightCluster, config_map: Object, users: list[Workload]) -> Iterator[Finding]:
    data = config_map.value.get("data") or {}
    if address := _first_missing([*_variable_address(data), *_addresses_in(data)], users):
        namespace = get(config_map.value, "metadata", "namespace") or "kube-system"
        name = get(config_map.value, "metadata", "name")
        hint = f"change it to {_endpoint(cluster)} with `kubectl -n {namespace} edit configmap {name}`"
        restarts = [
            f"{user.source.kind.lower()}/{get(user.source.value, 'metadata', 'name')}"
            for user in users
            if user.source.kind in ("DaemonSet", "Deployment", "StatefulSet")
        ]
        if restarts:
            hint += f", then run `kubectl -n {namespace} rollout restart {' '.join(restarts)}`"
        yield _problem(location_of(config_map), address, hint, name_of(config_map))


def _problem(location: Location, address: str, hint: str, name: str) -> Finding:
    return blocker(location, f"has {address} as the API's address, where nothing listens on a Talos worker", hint, name)


def _config_maps_of(workload: Workload) -> list[str]:
    """Return the ConfigMaps in which a loopback address means the node."""
    namespace = get(workload.source.value, "metadata", "namespace") or "default"
    names = [f"{namespace}/{name}" for name in dict.fromkeys(config_map_names(workload.pod))]
    return [name for name in names if workload.pod.get("hostNetwork") or _is_usual(name)]


def _is_usual(config_map: str) -> bool:
    return config_map.rpartition("/")[2] in _USUAL_CONFIG_MAPS


def _variable_address(variables: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    host = str(variables.get(_HOST))
    if is_loopback(host):
        yield host, str(variables.get(_PORT) or _API_PORT)


def _addresses_in(value: object) -> Iterator[tuple[str, str]]:
    for path, text in walk(value):
        if isinstance(text, str):
            yield from _API_ADDRESS.findall(text)
            yield from _API_SETTING.findall(text)
            if "kubeconfig" in str(path).lower() or _KUBECONFIG_CLUSTER.search(text):
                yield from _SERVER.findall(text)


def _first_missing(addresses: list[tuple[str, str]], users: list[Workload]) -> str:
    """Return the first address that some Talos node with one of these workloads does not serve, or ""."""
    served = [_KUBEPRISM_PORT]
    if users and all(map(_runs_only_on_control_planes, users)):
        served.append(_API_PORT)
    return next((f"{host}:{port}" for host, port in addresses if port not in served), "")


def _runs_only_on_control_planes(workload: Workload) -> bool:
    if _CONTROL_PLANE in (workload.pod.get("nodeSelector") or {}):
        return True
    required = get(workload.pod, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    terms = get(required, "nodeSelectorTerms")
    return isinstance(terms, list) and bool(terms) and all(map(_requires_control_plane, terms))


def _requires_control_plane(term: object) -> bool:
    expressions = get(term, "matchExpressions")
    return isinstance(expressions, list) and any(
        get(expression, "key") in (_CONTROL_PLANE, "node-role.kubernetes.io/master")
        and get(expression, "operator") in ("Exists", "In")
        for expression in expressions
    )


def _endpoint(cluster: PreflightCluster) -> str:
    """Return the host and port that both kubeadm and Talos nodes reach."""
    out = ConversionBuilder({})
    convert_endpoint(cluster, out)
    if "endpoint" not in out.stack:
        return "the new controlPlaneEndpoint"
    return str(urlsplit(out.stack["endpoint"]).netloc)
