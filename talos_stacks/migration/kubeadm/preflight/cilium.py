"""Check that Cilium agents can start on Talos and keep running unchanged on kubeadm nodes."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.cilium import CONFIG_MAP, CiliumSettings, is_within
from talos_stacks.machineconfig.ingress import Ingress, cni_ports_hint
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import blocker, unknown, warning
from talos_stacks.topology import Topology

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


def check_restarts(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that a change of Helm values would restart on kubeadm nodes."""
    for agent in agents(cluster):
        if _strategy(agent.source) != "OnDelete":
            message = "would restart the agents on kubeadm nodes with the settings for Talos"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield blocker(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def check_endpoint(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that connect to KubePrism, which exists only on Talos."""
    for agent in agents(cluster):
        ports = {_variables(container).get("KUBERNETES_SERVICE_PORT") for container in agent.containers}
        if _KUBEPRISM in ports:
            message = f"connects to the API at port {_KUBEPRISM} (KubePrism), which kubeadm nodes do not have"
            hint = f"{_UPGRADE_HINT}, which use the cluster endpoint; switch to KubePrism after the migration"
            yield blocker(location_of(agent.source, "k8sServicePort"), message, hint, name_of(agent.source))


def check_cgroups(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that mount cgroups themselves."""
    for agent in agents(cluster):
        if any(container.get("name") == _CGROUPS for container in agent.containers):
            message = "mounts cgroups itself, which Talos does not allow"
            hint = f"{_UPGRADE_HINT}, which disable cgroup.autoMount and use the host's /sys/fs/cgroup"
            yield blocker(location_of(agent.source, "initContainers", _CGROUPS), message, hint, name_of(agent.source))


def check_capabilities(cluster: PreflightCluster) -> Iterator[Finding]:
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


def check_envoy(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a standalone Envoy that an upgrade would restart, which breaks all connections through it."""
    for agent in agents(cluster, ENVOY):
        if _strategy(agent.source) != "OnDelete":
            message = "would also restart on kubeadm nodes and break the connections through it"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield warning(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def check_traffic(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find traffic that Cilium's settings need, and that the stack's firewall or security groups would drop."""
    topology, cilium = cluster.plan.topology, cluster.cilium
    if topology is None or not (topology.firewall or topology.platform.has_security_groups):
        return
    for agent in agents(cluster):
        location, name = location_of(agent.source), name_of(agent.source)
        if cilium is None:
            hint = "allow reading it, or waive this if the stack opens Cilium's ports"
            yield unknown(location, f"its ConfigMap {CONFIG_MAP} was not provided", hint, name)
            continue
        if closed := Ingress(topology, topology.controlplanes[0]).closed_ports(cilium):
            message = f"needs {join_names(closed)} between the nodes, which the stack does not open"
            report = blocker if any(port.protocol == "udp" for port in closed) else warning
            yield report(location, message, cni_ports_hint(topology.network, cilium), name)
        for message, hint in _problems_without_a_port(topology, cilium):
            yield blocker(location, message, hint, name)


def _problems_without_a_port(topology: Topology, cilium: CiliumSettings) -> Iterator[tuple[str, str]]:
    if cilium.has_ipsec:
        yield "uses IPsec, whose ESP the stack cannot open", "change Cilium's `encryption.type` to wireguard first"
    if cilium.has_native_routing and topology.platform.drops_pod_addresses:
        yield (
            "has native routing, whose packets the port security of OpenStack drops",
            "set `platform.routesPods: true`",
        )
    if (firewall := topology.firewall) is None:
        return
    for pool in cilium.pools_outside(topology.network.pod_subnets):
        if not (is_within(pool, firewall.kubernetes_api) and is_within(pool, firewall.kubelet)):
            message = f"gives pods addresses from {pool}, which the firewall keeps from the API server and the kubelet"
            yield message, f"add {pool} to firewall.kubernetesApi and firewall.kubelet"


def _strategy(daemon_set: Object) -> str:
    return str(((daemon_set.value.get("spec") or {}).get("updateStrategy") or {}).get("type", "RollingUpdate"))


def _variables(container: Mapping[str, Any]) -> dict[str, str]:
    return {str(entry.get("name")): str(entry.get("value", "")) for entry in container.get("env") or ()}
