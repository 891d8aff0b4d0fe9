"""Check for workloads that break on Talos, block a drain or lose data with their machine."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.clients.kubernetes.volumes import is_below, is_stored_on
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import Finding, show
from talos_stacks.machinery.releases.talos_features import lacks_kubelet_plugin_folder
from talos_stacks.migration.kubeadm.addons import find_kube_vip
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, labels_of
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.migration.kubeadm.static_pods import is_local_proxy

_HEALTH_URL = re.compile(r"https://\S*(:6443|(?i:kubernetes))\S*/(healthz|livez|readyz|version)\b")
_CREDENTIALS = re.compile(r"(?i)authorization|bearer|--cert\b|--token\b|--kubeconfig\b")
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_AVAILABLE = (
    *("/dev", "/proc", "/run", "/sys", "/tmp", "/var", "/opt", "/etc/cni"),  # noqa: S108 - not opened
    *("/lib/modules", "/usr/lib/modules", "/etc/ssl", "/etc/pki", "/etc/ca-certificates", "/usr/share/ca-certificates"),
    *("/usr/local/share/ca-certificates", "/etc/os-release", "/etc/hosts", "/etc/resolv.conf", "/etc/machine-id"),
    *("/etc/kubernetes/manifests", "/etc/kubernetes/kubelet.yaml", "/etc/kubernetes/kubeconfig-kubelet"),
    *("/etc/kubernetes/bootstrap-kubeconfig", "/etc/kubernetes/pki/ca.crt"),
)
"""Paths that exist on Talos or that a pod can create. The source is Talos's Dockerfile and its constants."""
_FOLDERS = ("/", "/boot", "/etc")
"""Folders that Talos has, although with other content. Longhorn's manager mounts them to look for files."""
_PLUGINS = "/usr/libexec/kubernetes"
"""A path that exists up to Talos 1.13."""
_MISSING = (
    *("/etc/ssl/etcd", "/var/lib/docker", "/run/docker.sock", "/run/docker", "/run/dockershim.sock", "/run/crio"),
    *("/run/systemd", "/run/dbus", "/run/log/journal", "/var/log/journal", "/var/log/syslog"),
)
"""Paths under those directories that exist on a kubeadm machine but not on Talos."""
_KUBERNETES = "/etc/kubernetes"
"""Talos has this folder, but none of the files that a workload reads from it on a kubeadm machine."""
_WITHOUT_DATA = (
    *("/dev", "/proc", "/run", "/sys", "/tmp", "/etc", "/lib", "/usr", "/boot", "/opt/cni"),  # noqa: S108 - not opened
    *("/var/log", "/var/lock", "/var/tmp", "/var/lib/kubelet", "/var/lib/containerd"),  # noqa: S108 - not opened
)
"""Paths that belong to the machine. What a workload writes there is not expected to outlive it."""
_DATA_HINT = "move it to shared storage, or waive this if the application can recreate it"
_CINDER = "cinder.csi.openstack.org"
_NAMING_HINT = "name each Talos node after its server, without a domain such as .novalocal"


def check_probes(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find pods that call an API server's health endpoints without credentials."""
    if _sets_anonymous_auth(cluster):
        return
    for workload in cluster.workloads:
        for container in workload.containers:
            if _probes_anonymously(container):
                location = location_of(workload.source, "containers", str(container.get("name")))
                message = "checks an API server's health anonymously, which Talos rejects"
                hint = "authenticate as the ServiceAccount kube-system/health-probe, which --out generates"
                yield blocker(location, message, hint, name_of(workload.source))


def check_endpoint_health(cluster: PreflightCluster) -> Iterator[Finding]:
    """Report that the load balancer's health check cannot be inspected from inside the cluster."""
    config = cluster.configuration
    has_own_holder = not all(map(is_local_proxy, cluster.other_pods))
    has_own_holder = has_own_holder or any(instance.api_address for instance in find_kube_vip(cluster))
    if config.endpoint and not _sets_anonymous_auth(cluster) and not has_own_holder:
        message = f"cannot determine how {show(config.endpoint)} checks the health of the API servers"
        hint = (
            "Talos rejects anonymous HTTPS checks, so check /readyz with the identity that --out generates, or else use"
            " a TCP check, then waive this"
        )
        yield unknown(config.location("controlPlaneEndpoint"), message, hint)


def _sets_anonymous_auth(cluster: PreflightCluster) -> bool:
    """Return whether --anonymous-auth is set. Talos then gets the same flag and behaves the same."""
    return "anonymous-auth" in cluster.arguments("apiServer")


def _probes_anonymously(container: Mapping[str, Any]) -> bool:
    for name in _PROBES:
        http_get = (container.get(name) or {}).get("httpGet") or {}
        has_credentials = _CREDENTIALS.search(str(http_get.get("httpHeaders")))
        if str(http_get.get("port")) == str(KUBERNETES_API_PORT) and not has_credentials:
            return True
    words = [str(word) for key in ("command", "args") for word in container.get(key) or ()]
    words += [str(variable.get("value", "")) for variable in container.get("env") or ()]
    for name in _PROBES:
        words += map(str, ((container.get(name) or {}).get("exec") or {}).get("command") or ())
    text = " ".join(words)
    return bool(_HEALTH_URL.search(text)) and not _CREDENTIALS.search(text)


def check_budgets(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find PodDisruptionBudgets that allow no eviction. The drain decides about one whose pods are healthy."""
    if not cluster.has_kind("PodDisruptionBudget"):
        hint = "pass the output of `kubectl get pdb -A -o yaml`, or --kubeconfig; waive this if there are none"
        yield unknown(INPUT, "no PodDisruptionBudgets were provided", hint)
    for budget in cluster.all("PodDisruptionBudget"):
        why = _blocking_reason(cluster, budget)
        if not why:
            continue
        problem, hint = blocker, "allow one disruption, or add a replica"
        status = budget.value.get("status") or {}
        if "expectedPods" in status and status.get("currentHealthy", 0) >= status["expectedPods"]:
            problem, hint = warning, f"unless its operator relaxes it after a cordon, {hint}"
        elif _allows_eviction_when_healthy(budget):
            hint = "wait until all its pods are healthy, or fix those that are not"
        yield problem(location_of(budget), f"allows no eviction: {why}", hint, name_of(budget))


def _allows_eviction_when_healthy(budget: Object) -> bool:
    """Return whether a budget's status shows that it allows an eviction once all pods are healthy."""
    status = budget.value.get("status") or {}
    return int(status.get("expectedPods", 0)) > int(status.get("desiredHealthy", 0))


def _blocking_reason(cluster: PreflightCluster, budget: Object) -> str:
    """Return why a budget allows no eviction, or "" if it allows one. Its status takes precedence over its spec."""
    spec, status = budget.value.get("spec") or {}, budget.value.get("status") or {}
    if "expectedPods" in status:
        if status.get("disruptionsAllowed") or not status["expectedPods"]:
            return ""
        return f"healthy pods: {status.get('currentHealthy', 0)}, required: {status.get('desiredHealthy', 0)}"
    max_unavailable, min_available = spec.get("maxUnavailable"), spec.get("minAvailable")
    if str(max_unavailable) in ("0", "0%"):
        return f"maxUnavailable is {max_unavailable}"
    if str(min_available) == "100%":
        return f"minAvailable is {min_available}"
    replicas = sum(_replicas(workload) for workload in cluster.workloads if _selects(budget, workload))
    if str(min_available).isdecimal() and 0 < replicas <= int(str(min_available)):
        return f"minAvailable is {min_available}, and there is no spare replica"
    return ""


def _replicas(workload: Workload) -> int:
    return int((workload.source.value.get("spec") or {}).get("replicas", 1))


def _selects(budget: Object, workload: Workload) -> bool:
    selector = ((budget.value.get("spec") or {}).get("selector") or {}).get("matchLabels") or {}
    namespaces = [(item.value.get("metadata") or {}).get("namespace") for item in (budget, workload.source)]
    return bool(selector) and namespaces[0] == namespaces[1] and selector.items() <= workload.labels.items()


def check_host_paths(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find workloads that mount a host path that does not exist on Talos."""
    if not cluster.has_kind("DaemonSet"):
        hint = "pass the output of `kubectl get daemonset,deployment,statefulset,cronjob -A -o yaml`, or --kubeconfig"
        yield unknown(INPUT, "no workloads were provided", hint)
    available = _AVAILABLE if lacks_kubelet_plugin_folder(cluster.plan.talos) else (*_AVAILABLE, _PLUGINS)
    for workload in cluster.workloads:
        for volume, path in _host_paths(workload):
            if _exists_on_talos(path, available):
                continue
            problem = "does not exist on Talos"
            if _canonical(path) == _KUBERNETES:
                problem = "has only the kubelet's files on Talos"
            hint = "use a Secret, ConfigMap or volume instead, or keep the workload off the Talos nodes"
            location = location_of(workload.source, "volumes", volume)
            message = f"mounts the host path {show(path)}, which {problem}"
            yield blocker(location, message, hint, name_of(workload.source))


def check_local_volumes(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find PersistentVolumes and host paths whose data is on the disk of a machine that will be removed."""
    if not cluster.has_kind("PersistentVolume"):
        hint = "pass the output of `kubectl get pv -o yaml`, or --kubeconfig; waive this if there are none"
        yield unknown(INPUT, "no PersistentVolumes were provided", hint)
    for volume in cluster.all("PersistentVolume"):
        yield from _check_persistent_volume(cluster, volume)
    for workload in cluster.workloads:
        if workload.source.kind in ("StatefulSet", "Deployment"):
            yield from _check_written_paths(workload)


def _check_persistent_volume(cluster: PreflightCluster, volume: Object) -> Iterator[Finding]:
    spec = volume.value.get("spec") or {}
    hosts = [
        name_of(node) for node in kubeadm_node_objects(cluster) if is_stored_on(spec, name_of(node), labels_of(node))
    ]
    is_on_unknown_node = not cluster.all("Node") and ("local" in spec or "hostPath" in spec)
    if hosts or is_on_unknown_node:
        claim = spec.get("claimRef") or {}
        owner = f" of {claim.get('namespace')}/{claim.get('name')}" if claim else ""
        host = hosts[0] if len(hosts) == 1 else "one machine"
        message = f"the data{owner} is on the disk of {host} and would be lost"
        yield blocker(location_of(volume), message, _DATA_HINT, name_of(volume))


def _check_written_paths(workload: Workload) -> Iterator[Finding]:
    mounts = [mount for container in workload.containers for mount in container.get("volumeMounts") or ()]
    for volume, path in _host_paths(workload):
        is_read_only = [bool(mount.get("readOnly")) for mount in mounts if mount.get("name") == volume]
        if is_read_only and all(is_read_only):
            continue
        if _canonical(path) != "/" and not is_below(_canonical(path), _WITHOUT_DATA):
            message = f"the data in the host path {show(path)} is on the disks of its pods' machines and would be lost"
            yield blocker(
                location_of(workload.source, "volumes", volume), message, _DATA_HINT, name_of(workload.source)
            )


def _host_paths(workload: Workload) -> Iterator[tuple[str, str]]:
    for volume in workload.pod.get("volumes") or ():
        host_path: Mapping[str, Any] = volume.get("hostPath") or {}
        if host_path.get("path"):
            yield str(volume.get("name")), str(host_path["path"])


def _exists_on_talos(path: str, available: tuple[str, ...]) -> bool:
    path = _canonical(path)
    return path in _FOLDERS or (is_below(path, available) and not is_below(path, _MISSING))


def _canonical(path: str) -> str:
    return re.sub(r"^/var/run(?=/|$)", "/run", posixpath.normpath(path))


def check_cloud_provider(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Nodes that the cloud controller has not initialized, and warn about its naming requirement."""
    for node in kubeadm_node_objects(cluster):
        if any(taint.get("key") == UNINITIALIZED for taint in (node.value.get("spec") or {}).get("taints") or ()):
            message = "has not been initialized by the cloud controller, so Talos nodes would not be either"
            yield blocker(
                location_of(node, "taints"), message, "repair the cloud controller manager first", name_of(node)
            )
    for argument in cluster.arguments("controllerManager").get("cloud-provider", ()):
        if argument.value == "external":
            yield warning(argument.location, "the cloud controller finds a Node's server by its name", _NAMING_HINT)


def check_cinder(cluster: PreflightCluster) -> Iterator[Finding]:
    for driver in cluster.all("CSIDriver"):
        if name_of(driver) == _CINDER:
            message = "finds the server to attach a volume to by the Node's name or by metadata"
            hint = f"{_NAMING_HINT}; drain a node before you delete its server, so that its volumes are detached"
            yield warning(location_of(driver), message, hint)
