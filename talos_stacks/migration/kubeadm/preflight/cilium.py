"""Check that Cilium agents can start on Talos and keep running unchanged on kubeadm nodes."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, blocker, warning

AGENT, ENVOY = "cilium", "cilium-envoy"
_KUBEPRISM = "7445"
_CGROUPS = "mount-cgroup"
_FORBIDDEN = ("SYS_MODULE", "SYS_BOOT")
"""Capabilities that Talos denies to all containers."""
_UPGRADE_HINT = "upgrade Cilium with the Helm values that --out generates"


def agents(cluster: PreflightCluster, name: str = AGENT) -> Iterator[Workload]:
    """Yield the DaemonSet with this name, if there is one."""
    for workload in cluster.workloads:
        if workload.source.kind == "DaemonSet" and name_of(workload.source).rpartition("/")[2] == name:
            yield workload


def check_restarts(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find agents that a change of Helm values would restart on kubeadm nodes."""
    for agent in agents(cluster):
        if _strategy(agent.source) != "OnDelete":
            message = "would restart the agents on kubeadm nodes with the settings for Talos"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield blocker(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def check_endpoint(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find agents that connect to KubePrism, which exists only on Talos."""
    for agent in agents(cluster):
        ports = {_variables(container).get("KUBERNETES_SERVICE_PORT") for container in agent.containers}
        if _KUBEPRISM in ports:
            message = f"connects to the API at port {_KUBEPRISM} (KubePrism), which kubeadm nodes do not have"
            hint = f"{_UPGRADE_HINT}, which use the cluster endpoint; switch to KubePrism after the migration"
            yield blocker(location_of(agent.source, "k8sServicePort"), message, hint, name_of(agent.source))


def check_cgroups(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find agents that mount cgroups themselves."""
    for agent in agents(cluster):
        if any(container.get("name") == _CGROUPS for container in agent.containers):
            message = "mounts cgroups itself, which Talos does not allow"
            hint = f"{_UPGRADE_HINT}, which disable cgroup.autoMount and use the host's /sys/fs/cgroup"
            yield blocker(location_of(agent.source, "initContainers", _CGROUPS), message, hint, name_of(agent.source))


def check_capabilities(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find agents that request a capability that Talos denies."""
    for agent in agents(cluster):
        for container in agent.containers:
            requested = ((container.get("securityContext") or {}).get("capabilities") or {}).get("add") or ()
            if denied := [name for name in _FORBIDDEN if name in requested]:
                location = location_of(agent.source, "containers", str(container.get("name")))
                message = f"requests {join_names(denied)}, so it cannot start on Talos"
                yield blocker(
                    location,
                    message,
                    f"{_UPGRADE_HINT}, which request only allowed capabilities",
                    name_of(agent.source),
                )


def check_envoy(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find a standalone Envoy that an upgrade would restart, which breaks all connections through it."""
    for agent in agents(cluster, ENVOY):
        if _strategy(agent.source) != "OnDelete":
            message = "would also restart on kubeadm nodes and break the connections through it"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield warning(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def _strategy(daemon_set: Object) -> str:
    return str(((daemon_set.value.get("spec") or {}).get("updateStrategy") or {}).get("type", "RollingUpdate"))


def _variables(container: Mapping[str, Any]) -> dict[str, str]:
    return {str(entry.get("name")): str(entry.get("value", "")) for entry in container.get("env") or ()}
