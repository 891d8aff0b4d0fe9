"""Check what workloads keep on their machines: host paths that Talos lacks, and data that is lost with a disk."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.volumes import is_below, is_stored_on
from talos_stacks.findings import Finding, show
from talos_stacks.machinery.releases.talos_features import lacks_kubelet_plugin_folder
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, labels_of
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown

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
    """Yield the name and the path of each hostPath volume."""
    for volume in workload.pod.get("volumes") or ():
        host_path: Mapping[str, Any] = volume.get("hostPath") or {}
        if host_path.get("path"):
            yield str(volume.get("name")), str(host_path["path"])


def _exists_on_talos(path: str, available: tuple[str, ...]) -> bool:
    path = _canonical(path)
    return path in _FOLDERS or (is_below(path, available) and not is_below(path, _MISSING))


def _canonical(path: str) -> str:
    return re.sub(r"^/var/run(?=/|$)", "/run", posixpath.normpath(path))
