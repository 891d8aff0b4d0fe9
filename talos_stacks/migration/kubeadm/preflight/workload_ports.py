"""Check that the security groups and the firewall of the Talos workers admit the traffic of Services and pods."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Finding, join_names
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.objects import SECURITY_GROUP, Object
from talos_stacks.migration.kubeadm.preflight.cilium import agents
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.topology import Topology
from talos_stacks.topology.access import port_range, resolve_names

_PROTOCOL_NUMBERS = {"tcp": "6", "udp": "17", "sctp": "132"}
_GROUP_HINT = "list a security group that admits this in platform.securityGroups, such as that of the old workers"
_FIREWALL_HINT = "open it in firewall.workloads"
_SYSTEM = "kube-system"


@dataclass(frozen=True)
class _Port:
    number: int
    protocol: str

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
    bypasses_firewall = any(agents(cluster)) and not any(agents(cluster, "kube-proxy"))  # Cilium replaces kube-proxy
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
