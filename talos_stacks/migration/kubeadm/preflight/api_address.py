"""Check that the addresses of the API and of Services outlive the kubeadm machines: kube-vip and local proxies."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.config_maps import config_map_names
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.addons import LINK_HINT, KubeVip, find_kube_vip
from talos_stacks.migration.kubeadm.cluster import is_loopback, supported_endpoint
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.migration.kubeadm.static_pods import is_local_proxy
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.links import vlan_name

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


def check_kube_vip_addresses(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find an address that would have no owner after the migration, or two, or that a node would take for its own."""
    for instance in find_kube_vip(cluster):
        location, name = location_of(instance.source), name_of(instance.source)
        if instance.is_static and instance.serves_services:
            message = "announces the addresses of Services, and is removed with the kubeadm machines"
            yield blocker(location, message, _daemon_set_hint(instance), name)
        elif instance.api_address:
            yield from _check_api_address(cluster, instance)
        if not instance.is_static:
            yield from _check_node_addresses(cluster.plan.topology, instance)
            yield from _check_links(cluster.plan.topology, instance)


def _check_node_addresses(topology: Topology | None, instance: KubeVip) -> Iterator[Finding]:
    if topology is None or topology.network.exact_addresses:
        return
    is_excluded = all(instance.api_address in map(str, topology.floating_addresses(node)) for node in _nodes(topology))
    if instance.serves_services or (instance.api_address and not is_excluded):
        message = "adds addresses to the links of the Talos nodes, where the kubelet may pick them"
        hint = "set network.exactAddresses to true in the stack file"
        yield blocker(location_of(instance.source), message, hint, name_of(instance.source))


def _check_links(topology: Topology | None, instance: KubeVip) -> Iterator[Finding]:
    """Block only if the stack file gives a node's link another name. Otherwise only the running node can tell."""
    location, name = location_of(instance.source), name_of(instance.source)
    for variable, link in instance.required_links.items():
        subject = f"exits on a node without the link {link}, which {variable} names"
        known = {node.name: _link_names(topology, node) for node in _nodes(topology)} if topology else {}
        if lacking := [node for node, links in known.items() if links and link not in links]:
            message = f"{subject}, and the stack file gives {join_names(lacking, limit=3)} no such link"
            yield blocker(location, message, LINK_HINT, name)
        elif not known or not all(known.values()):
            yield warning(location, f"{subject}, and Talos often names links differently", LINK_HINT, name)


def _nodes(topology: Topology) -> list[Node]:
    """Return the control plane nodes, including those that join in a later update."""
    return [node for node in (topology.migration or topology).nodes if node.is_controlplane]


def _link_names(topology: Topology, node: Node) -> set[str]:
    """Return the names of a node's links, or none if the stack file does not describe them all."""
    primary, link = topology.interface_of(node), topology.link_of(node)
    if primary is None or node.custom_links:
        return set()
    names = {primary, *node.other_links}
    if link and link.vlan:
        names.add(vlan_name(primary, link.vlan.id))
    for name, other in node.other_links.items():
        names.update(vlan_name(name, vlan.id) for vlan in other.vlans)
    return names


def _check_api_address(cluster: PreflightCluster, instance: KubeVip) -> Iterator[Finding]:
    location, name, address = location_of(instance.source), name_of(instance.source), instance.api_address
    topology = cluster.plan.topology
    is_talos_vip = topology is not None and str(topology.network.vip) == address
    if not instance.is_static:
        if is_talos_vip:
            message = f"also runs on the Talos nodes, so both it and Talos would hold {address}"
            yield blocker(location, message, "remove network.vip from the stack file, and keep `endpoint`", name)
    elif not is_talos_vip:
        message = f"holds {address}, and is removed with the kubeadm machines"
        if not instance.suits_talos_vip:
            message += "; Talos can hold only an IPv4 address, with ARP"
            yield blocker(location, message, _daemon_set_hint(instance), name)
            return
        problem = blocker if topology else warning
        yield problem(location, message, f"set network.vip to {address} in the stack file", name)


def _daemon_set_hint(instance: KubeVip) -> str:
    hint = (
        "deploy kube-vip as a DaemonSet with the same variables, and with a ServiceAccount and kube-vip's RBAC rules"
        " instead of the mounted kubeconfig, then move its manifest out of /etc/kubernetes/manifests on each node"
    )
    if instance.api_address:
        hint += "; leave network.vip out of the stack file"
    return hint


def check_loopback_addresses(cluster: PreflightCluster) -> Iterator[Finding]:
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
    url = supported_endpoint(cluster)
    return url.netloc if url else "the new controlPlaneEndpoint"
