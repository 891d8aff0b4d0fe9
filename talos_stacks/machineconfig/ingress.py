"""The ingress rules of a node, for the Talos firewall and for OpenStack: which subnets may connect to which ports."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from functools import cache
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Literal

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.core.trees import once_per_object
from talos_stacks.machineconfig.cilium import (
    GENEVE_PORT,
    HEALTH_PORT,
    HUBBLE_PORT,
    VXLAN_PORT,
    WIREGUARD_PORT,
    CiliumSettings,
    Port,
)
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.access import port_range, resolve_names
from talos_stacks.topology.network import ClusterNetwork, CniPorts
from talos_stacks.topology.settings import Firewall

CNI_CHANGE = "cni-change"
FLANNEL_PORT = 4789
SWITCH_PORTS = (FLANNEL_PORT, GENEVE_PORT, VXLAN_PORT, WIREGUARD_PORT)
"""The UDP ports that are open while `cni-change` is waived. Running pods use the old one until their node reboots."""

Subnets = tuple[IPv4Network | IPv6Network, ...]


@dataclass(frozen=True)
class Opening:
    """A set of ports, and the subnets that may reach them."""

    name: str
    ports: tuple[int | str, ...]
    subnets: Subnets
    protocol: Literal["tcp", "udp", "ipip", "esp"] = "tcp"
    """The protocols ipip and esp have no ports, and only security groups can admit them."""


@dataclass(frozen=True)
class Ingress:
    """The inbound traffic that a node needs. The ports are the standard ones of Talos and Kubernetes."""

    topology: Topology
    node: Node
    cilium: CiliumSettings | None = None
    """The settings of the Cilium in the stack's manifests, if it has one."""

    @property
    def rules(self) -> tuple[Opening, ...]:
        """The node's firewall rules. Empty if the stack has no firewall."""
        return self.openings if self.topology.firewall else ()

    @property
    def openings(self) -> tuple[Opening, ...]:
        """One entry for each service on the node, whether or not the stack has a firewall."""
        control_plane = self._control_plane_services() if self.node.is_controlplane else ()
        return (*self._of_every_node(self.topology, self.cilium), *control_plane)

    @property
    def talos_api(self) -> Opening:
        """The Talos API. Operators need it, and so do the nodes, because control plane nodes proxy API calls."""
        return Opening("talos-api", (TALOS_API_PORT,), _unique(self.topology.network.nodes, self._firewall.talos_api))

    def closed_ports(self, cilium: CiliumSettings) -> list[Port]:
        """Return the ports between nodes that a Cilium needs and that stay closed, unless `cni-change` is waived."""
        opened = {"tcp": self._cni_ports.tcp, "udp": self._cni_ports.udp}
        return [port for port in cilium.node_ports if port.number not in opened[port.protocol]]

    @property
    def _firewall(self) -> Firewall:
        return self.topology.firewall or _allow_all(any(net.version == 6 for net in self.topology.network.nodes))

    @staticmethod
    @once_per_object
    def _of_every_node(topology: Topology, cilium: CiliumSettings | None) -> tuple[Opening, ...]:
        return tuple(Ingress(topology, topology.nodes[0], cilium)._common_services())

    def _common_services(self) -> Iterator[Opening]:
        network, firewall = self.topology.network, self._firewall
        yield self.talos_api
        # The nodes, pods such as metrics-server, and external monitoring.
        yield Opening("kubelet", (10250,), _unique(network.nodes, network.pod_subnets, firewall.kubelet))
        yield from self._pod_network()
        yield from self._cilium_clients()
        for name, workload in sorted(firewall.workloads.items()):
            sources = _unique(network.nodes, network.pod_subnets, workload.sources)
            tcp, udp = resolve_names(workload.tcp), resolve_names(workload.udp)
            yield from _openings_with_ports(f"workload-{name}", tcp, udp, sources)

    def _pod_network(self) -> Iterator[Opening]:
        """Yield the CNI ports. Traffic between pods on different nodes comes from a node address."""
        network, nodes = self.topology.network, _unique(self.topology.network.nodes)
        ports = _base_ports(network)
        if network.cni_ports:
            yield from _openings_with_ports("pod-network", ports.tcp, ports.udp, nodes)
            if ports.ipip:
                yield Opening("pod-network-ipip", (), nodes, "ipip")
        else:
            yield Opening("pod-network-vxlan", ports.udp, nodes, "udp")
            if ports.tcp:
                yield Opening("pod-network-health", ports.tcp, nodes)
            tcp, udp = _beyond(ports.tcp, self._cni_ports.tcp), _beyond(ports.udp, self._cni_ports.udp)
            yield from _openings_with_ports("cilium", tcp, udp, nodes)
        if self.cilium and self.cilium.has_ipsec and not self.topology.firewall:
            yield Opening("cilium-ipsec", (), nodes, "esp")
        if is_cni_change_waived(self.topology) and (others := _beyond(self._cni_ports.udp, SWITCH_PORTS)):
            yield Opening(CNI_CHANGE, others, nodes, "udp")

    def _cilium_clients(self) -> Iterator[Opening]:
        """Yield the ports that pods connect to, unless ``firewall.workloads`` opens them already."""
        network, workloads = self.topology.network, self._firewall.workloads.values()
        ranges = [port_range(ports) for workload in workloads for ports in resolve_names(workload.tcp)]

        def is_closed(port: int) -> bool:
            return not any(port in ports for ports in ranges)

        hubble = HUBBLE_PORT if HUBBLE_PORT in self._cni_ports.tcp else None
        if self.cilium:
            hubble = self.cilium.hubble_port
        # Hubble Relay first asks the agent on its own node. No security group sees that connection.
        if hubble and is_closed(hubble) and self.topology.firewall:
            yield Opening("cilium-hubble", (hubble,), _unique(network.pod_subnets))
        if self.cilium and (metrics := tuple(filter(is_closed, self.cilium.metrics_ports))):
            yield Opening("cilium-metrics", metrics, _unique(network.nodes, network.pod_subnets))

    @property
    def _cni_ports(self) -> CniPorts:
        """``network.cniPorts``, or else the default ports and those of Cilium's settings."""
        network = self.topology.network
        if self.cilium and not network.cni_ports:
            return add_cilium_ports(_base_ports(network), self.cilium)
        return _base_ports(network)

    def _control_plane_services(self) -> Iterator[Opening]:
        topology, network, firewall = self.topology, self.topology.network, self._firewall
        # Workers request their certificates from the control plane nodes.
        yield Opening("trustd", (50001,), _unique(network.nodes))
        # Retiring nodes and kubeadm control plane nodes are etcd members until they are removed.
        members = [node.address for node in (*topology.controlplanes, *topology.retiring) if node.is_controlplane]
        members += [node.address for node in topology.migration.control_planes] if topology.migration else []
        yield Opening("etcd", ("2379-2380",), _unique(map(ip_network, members)))
        # The nodes, pods, the load balancers, and clients that connect directly.
        balancers = [ip_network(address) for address in topology.api_server.load_balancers]
        clients = _unique(network.nodes, network.pod_subnets, balancers, firewall.kubernetes_api)
        yield Opening("kubernetes-api", (KUBERNETES_API_PORT,), clients)


@cache
def _allow_all(has_ipv6: bool) -> Firewall:
    """Return the API access of a stack that has no firewall."""
    anywhere = ["0.0.0.0/0", "::/0"] if has_ipv6 else ["0.0.0.0/0"]
    return Firewall.model_validate({"talosApi": anywhere, "kubernetesApi": anywhere})


def is_cni_change_waived(topology: Topology) -> bool:
    return any(waiver.check == CNI_CHANGE for waiver in topology.waivers)


def add_cilium_ports(ports: CniPorts, cilium: CiliumSettings) -> CniPorts:
    needed = {
        protocol: [port.number for port in cilium.node_ports if port.protocol == protocol]
        for protocol in ("tcp", "udp")
    }
    tcp = (*ports.tcp, *_beyond(ports.tcp, needed["tcp"]))
    udp = (*ports.udp, *_beyond(ports.udp, needed["udp"]))
    return ports.model_copy(update={"tcp": tcp, "udp": udp})


def default_cni_ports(cni: str) -> CniPorts:
    """Return the ports for a value of ``network.cni``. Without a CNI of Talos's, they are Cilium's default ones."""
    if cni == "flannel":
        return CniPorts.model_construct(udp=(FLANNEL_PORT,))
    return CniPorts.model_construct(tcp=(HEALTH_PORT, HUBBLE_PORT), udp=(VXLAN_PORT,))


def cni_ports_hint(network: ClusterNetwork, cilium: CiliumSettings) -> str:
    """Return the advice that opens Cilium's ports. It closes none, because running pods may still use them."""
    ports = add_cilium_ports(_base_ports(network), cilium)
    ipip = ", ipip: true" if ports.ipip else ""
    return f"set `network.cniPorts: {{ tcp: {list(ports.tcp)}, udp: {list(ports.udp)}{ipip} }}`"


def _base_ports(network: ClusterNetwork) -> CniPorts:
    return network.cni_ports or default_cni_ports(network.cni)


def _beyond(opened: Collection[int], wanted: Iterable[int]) -> tuple[int, ...]:
    return tuple(port for port in dict.fromkeys(wanted) if port not in opened)


def _openings_with_ports(
    name: str, tcp: tuple[int | str, ...], udp: tuple[int | str, ...], subnets: Subnets
) -> Iterator[Opening]:
    if tcp:
        yield Opening(f"{name}-tcp", tcp, subnets)
    if udp:
        yield Opening(f"{name}-udp", udp, subnets, "udp")


def _unique(*subnets: Iterable[IPv4Network | IPv6Network]) -> Subnets:
    return tuple(dict.fromkeys(subnet for group in subnets for subnet in group))


@dataclass(frozen=True)
class IngressRule:
    """An ingress rule. Without a protocol it allows all protocols. Rules for the same traffic are equal."""

    name: str = field(compare=False)
    protocol: str | None
    ports: tuple[int, int] | tuple[None, None]
    subnet: str


def security_group_rules(
    topology: Topology, node: Node, *, routes_pods: bool, cilium: CiliumSettings | None = None
) -> list[IngressRule]:
    """Return the distinct rules for a node's machine type. ``routes_pods`` admits unencapsulated pod traffic."""
    return list(dict.fromkeys(_rules(Ingress(topology, node, cilium), routes_pods)))


def _rules(ingress: Ingress, routes_pods: bool) -> Iterator[IngressRule]:
    topology = ingress.topology
    for subnet in topology.network.nodes:
        yield IngressRule(f"icmp-{subnet}", "icmp" if subnet.version == 4 else "ipv6-icmp", (None, None), str(subnet))
    for pods in topology.network.pod_subnets if routes_pods else ():
        yield IngressRule(f"pods-{pods}", None, (None, None), str(pods))
    for opening in ingress.openings:
        yield from _rules_for(opening)


def _rules_for(opening: Opening) -> Iterator[IngressRule]:
    if not opening.ports:
        for subnet in _outermost(opening.subnets):
            yield IngressRule(f"{opening.name}-{subnet}", opening.protocol, (None, None), subnet)
    for ports in opening.ports:
        numbers = port_range(ports)
        for subnet in _outermost(opening.subnets):
            name = f"{opening.name}-{ports}-{subnet}"
            yield IngressRule(name, opening.protocol, (numbers[0], numbers[-1]), subnet)


def _outermost(subnets: Subnets) -> Iterator[str]:
    """Omit subnets that another subnet contains, because each rule counts against the quota."""
    for subnet in subnets:
        others = (other for other in subnets if other != subnet and other.version == subnet.version)
        if not any(subnet.subnet_of(other) for other in others):  # type: ignore[arg-type]
            yield str(subnet)
