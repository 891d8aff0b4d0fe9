"""Check that pods and Services can be reached across kubeadm and Talos nodes, and that Cilium runs on both."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, override

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.cilium import CONFIG_MAP, CiliumSettings, is_within
from talos_stacks.machineconfig.cilium_version import describe_upgrade, find_broken_agent
from talos_stacks.machineconfig.ingress import Ingress, cni_ports_hint
from talos_stacks.machinery.releases.talos_features import uses_linux_7
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.objects import SECURITY_GROUP, Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.topology import Topology
from talos_stacks.topology.access import port_range, resolve_names

AGENT, ENVOY = "cilium", "cilium-envoy"
_KUBEPRISM = "7445"
_CGROUPS = "mount-cgroup"
_FORBIDDEN = ("SYS_MODULE", "SYS_BOOT")
"""Capabilities that Talos denies to all containers."""
_UPGRADE_HINT = "upgrade Cilium with the Helm values that --out generates"
_CALICO = "calico-node"
_PROTOCOL_NUMBERS = {"tcp": "6", "udp": "17", "sctp": "132"}
_GROUP_HINT = "list a security group that admits this in platform.securityGroups, such as that of the old workers"
_FIREWALL_HINT = "open it in firewall.workloads"
_SYSTEM = "kube-system"


def cilium_agents(cluster: PreflightCluster, name: str = AGENT) -> Iterator[Workload]:
    """Yield the DaemonSet with this name, if there is one."""
    for workload in cluster.workloads:
        if workload.source.kind == "DaemonSet" and name_of(workload.source).rpartition("/")[2] == name:
            yield workload


def check_cilium_restarts(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that a change of Helm values would restart on kubeadm nodes."""
    for agent in cilium_agents(cluster):
        if _strategy(agent.source) != "OnDelete":
            message = "would restart the agents on kubeadm nodes with the settings for Talos"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield blocker(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def check_cilium_endpoint(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that connect to KubePrism, which exists only on Talos."""
    for agent in cilium_agents(cluster):
        ports = {_variables(container).get("KUBERNETES_SERVICE_PORT") for container in agent.containers}
        if _KUBEPRISM in ports:
            message = f"connects to the API at port {_KUBEPRISM} (KubePrism), which kubeadm nodes do not have"
            hint = f"{_UPGRADE_HINT}, which use the cluster endpoint; switch to KubePrism after the migration"
            yield blocker(location_of(agent.source, "k8sServicePort"), message, hint, name_of(agent.source))


def check_cilium_cgroups(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that mount cgroups themselves."""
    for agent in cilium_agents(cluster):
        if any(container.get("name") == _CGROUPS for container in agent.containers):
            message = "mounts cgroups itself, which Talos does not allow"
            hint = f"{_UPGRADE_HINT}, which disable cgroup.autoMount and use the host's /sys/fs/cgroup"
            yield blocker(location_of(agent.source, "initContainers", _CGROUPS), message, hint, name_of(agent.source))


def check_cilium_capabilities(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that request a capability that Talos denies."""
    for agent in cilium_agents(cluster):
        for container in agent.containers:
            requested = ((container.get("securityContext") or {}).get("capabilities") or {}).get("add") or ()
            if denied := [name for name in _FORBIDDEN if name in requested]:
                location = location_of(agent.source, "containers", str(container.get("name")))
                message = f"requests {join_names(denied)}, so it cannot start on Talos"
                hint = f"{_UPGRADE_HINT}, which request only allowed capabilities"
                yield blocker(location, message, hint, name_of(agent.source))


def check_cilium_agent(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find agents that cannot start on the kernel of the new nodes."""
    topology = cluster.plan.topology
    talos = max(map(topology.talos_of, topology.nodes)) if topology else cluster.plan.talos
    for agent in cilium_agents(cluster) if uses_linux_7(talos) else ():
        if broken := find_broken_agent([agent.source.value]):
            message = f"cannot start on the kernel of Talos {talos}"
            hint = f"{describe_upgrade(broken)}, before the migration"
            yield blocker(location_of(agent.source, "image"), message, hint, name_of(agent.source))


def check_cilium_envoy(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a standalone Envoy that an upgrade would restart, which breaks all connections through it."""
    for agent in cilium_agents(cluster, ENVOY):
        if _strategy(agent.source) != "OnDelete":
            message = "would also restart on kubeadm nodes and break the connections through it"
            hint = f"{_UPGRADE_HINT}, which set OnDelete"
            yield warning(location_of(agent.source, "updateStrategy"), message, hint, name_of(agent.source))


def check_cilium_traffic(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find traffic that Cilium's settings need, and that the stack's firewall or security groups would drop."""
    topology, cilium = cluster.plan.topology, cluster.cilium
    if topology is None or not (topology.firewall or topology.platform.has_security_groups):
        return
    for agent in cilium_agents(cluster):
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


def check_calico_ports(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Calico agents whose traffic the stack's firewall or security groups would drop."""
    is_blocked = cluster.plan.opens_only_cilium_ports
    for agent in cilium_agents(cluster, _CALICO) if is_blocked is not False else ():
        message = "uses BGP, IPIP or VXLAN, but a stack's firewall and security groups open only Cilium's ports"
        hint = "set network.cniPorts in the stack file to Calico's ports: { tcp: [179, 5473], udp: [4789], ipip: true }"
        yield (blocker if is_blocked else warning)(location_of(agent.source), message, hint, name_of(agent.source))


@dataclass(frozen=True)
class _Port:
    number: int
    protocol: str

    @override
    def __str__(self) -> str:
        return f"{self.number}/{self.protocol}"


def check_services(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find NodePorts that are closed on the Talos workers. A load balancer loses a backend with each old worker."""
    topology = cluster.plan.topology
    services = {name_of(service): ports for service in cluster.all("Service") if (ports := _node_ports(service))}
    if topology is None:
        if services:
            message = f"the NodePorts of {join_names(services, limit=4)} must be open on the Talos workers"
            hint = "set platform.securityGroups on OpenStack, and firewall.workloads if you use the firewall"
            yield warning(INPUT, message, f"{hint}; the update checks both")
        return
    if not cluster.has_kind("Service") and (topology.firewall or topology.platform.has_security_groups):
        yield unknown(INPUT, "no Services were provided", "allow listing them, or waive this if none has a NodePort")
    for service in cluster.all("Service"):
        yield from _check_service(cluster, topology, service)


def check_host_ports(cluster: PreflightCluster) -> Iterator[Finding]:
    """Warn about the closed host ports of applications, such as an ingress controller. They may have no clients."""
    topology = cluster.plan.topology
    if topology is None:
        return
    for workload in cluster.workloads:
        if get(workload.source.value, "metadata", "namespace") == _SYSTEM:
            continue
        ports = _host_ports(workload)
        closed, hint = _closed_by_groups(cluster, topology, ports), _GROUP_HINT
        if not closed:
            closed, hint = _closed_by_firewall(topology, ports), _FIREWALL_HINT
        if closed:
            message = f"listens on {_describe(closed)} of its node, which other machines cannot reach on Talos workers"
            yield warning(location_of(workload.source), message, f"if they must, {hint}", name_of(workload.source))


def _check_service(cluster: PreflightCluster, topology: Topology, service: Object) -> Iterator[Finding]:
    ports, location, name = _node_ports(service), location_of(service, "ports"), name_of(service)
    if closed := _closed_by_groups(cluster, topology, ports):
        start = f"has the NodePort {_describe(closed)}"
        if unread := _unread_groups(cluster, topology):
            message = f"{start}, and the rules of the security group {join_names(unread)} could not be read"
            yield unknown(location, message, "correct platform.securityGroups, or waive this if it is open", name)
        else:
            yield blocker(location, f"{start}, which no security group of the Talos workers admits", _GROUP_HINT, name)
    # Without kube-proxy, Cilium serves the NodePorts itself.
    bypasses_firewall = any(cilium_agents(cluster)) and not any(cilium_agents(cluster, "kube-proxy"))
    if not bypasses_firewall and (closed := _closed_by_firewall(topology, ports)):
        message = f"has the NodePort {_describe(closed)}, which the firewall of the Talos nodes blocks"
        yield blocker(location, message, _FIREWALL_HINT, name)


def _node_ports(service: Object) -> list[_Port]:
    spec = service.value.get("spec") or {}
    ports = [_port(entry, "nodePort") for entry in spec.get("ports") or () if entry.get("nodePort")]
    if spec.get("healthCheckNodePort"):
        ports.append(_Port(spec["healthCheckNodePort"], "tcp"))
    return ports


def _host_ports(workload: Workload) -> list[_Port]:
    key = "containerPort" if workload.pod.get("hostNetwork") else "hostPort"
    entries = (entry for container in workload.containers for entry in container.get("ports") or ())
    return [_port(entry, key) for entry in entries if entry.get(key)]


def _port(entry: Mapping[str, Any], key: str) -> _Port:
    return _Port(entry[key], str(entry.get("protocol") or "tcp").lower())


def _describe(ports: Sequence[_Port]) -> str:
    return join_names([str(port) for port in ports], limit=4)


def _closed_by_firewall(topology: Topology, ports: Sequence[_Port]) -> list[_Port]:
    return [port for port in ports if topology.firewall and not _is_in_firewall(topology, port)]


def _closed_by_groups(cluster: PreflightCluster, topology: Topology, ports: Sequence[_Port]) -> list[_Port]:
    """Return the ports that no known rule admits. The stack's own group has the rules of its firewall."""
    if not topology.platform.has_security_groups:
        return []
    rules = [rule for group in cluster.all(SECURITY_GROUP) for rule in group.value.get("security_group_rules") or ()]
    remaining = (port for port in ports if not _is_in_firewall(topology, port))
    return [port for port in remaining if not any(_admits(rule, port) for rule in rules)]


def _unread_groups(cluster: PreflightCluster, topology: Topology) -> list[str]:
    known = {group.value.get("id") for group in cluster.all(SECURITY_GROUP)}
    return [group for group in topology.platform.worker_security_groups() if group not in known]


def _is_in_firewall(topology: Topology, port: _Port) -> bool:
    for workload in topology.firewall.workloads.values() if topology.firewall else ():
        opened = {"tcp": workload.tcp, "udp": workload.udp}.get(port.protocol, ())
        if any(port.number in port_range(numbers) for numbers in resolve_names(opened)):
            return True
    return False


def _admits(rule: Mapping[str, Any], port: _Port) -> bool:
    """Return whether a Neutron rule admits IPv4 clients. The members of a remote group are not known to be clients."""
    if (rule.get("direction"), rule.get("ethertype")) != ("ingress", "IPv4") or rule.get("remote_group_id"):
        return False
    if rule.get("protocol") not in (None, "any", port.protocol, _PROTOCOL_NUMBERS.get(port.protocol)):
        return False
    first, last = rule.get("port_range_min"), rule.get("port_range_max")
    return first is None or bool(first <= port.number <= (last or first))
