"""The ingress firewall rules of a node: which subnets may connect to which ports."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Literal

from talos_stacks.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.settings import Firewall
from talos_stacks.topology.workload_ports import resolve_names

Subnets = tuple[IPv4Network | IPv6Network, ...]
_ALLOW_ALL = {
    has_ipv6: Firewall.model_validate({"talosApi": anywhere, "kubernetesApi": anywhere})
    for has_ipv6, anywhere in ((False, ["0.0.0.0/0"]), (True, ["0.0.0.0/0", "::/0"]))
}
"""The API access used when the stack has no firewall, keyed by whether nodes have IPv6."""


@dataclass(frozen=True)
class Opening:
    """A set of ports, and the subnets that may reach them."""

    name: str
    ports: tuple[int | str, ...]
    subnets: Subnets
    protocol: Literal["tcp", "udp", "ipip"] = "tcp"
    """The ipip protocol has no ports."""


@dataclass(frozen=True)
class Ingress:
    """The inbound traffic that a node needs. The ports are the standard ones of Talos and Kubernetes."""

    topology: Topology
    node: Node

    @property
    def rules(self) -> tuple[Opening, ...]:
        """The node's firewall rules. Empty if the stack has no firewall."""
        return self.openings if self.topology.firewall else ()

    @property
    def openings(self) -> tuple[Opening, ...]:
        """One entry for each service on the node, whether or not the stack has a firewall."""
        return (*self._common_services(), *(self._control_plane_services() if self.node.is_controlplane else ()))

    @property
    def talos_api(self) -> Opening:
        """The Talos API. Operators need it, and so do the nodes, because control plane nodes proxy API calls."""
        return Opening("talos-api", (TALOS_API_PORT,), _unique(self.topology.network.nodes, self._firewall.talos_api))

    @property
    def _firewall(self) -> Firewall:
        return (
            self.topology.firewall or _ALLOW_ALL[any(network.version == 6 for network in self.topology.network.nodes)]
        )

    def _common_services(self) -> Iterator[Opening]:
        network, firewall = self.topology.network, self._firewall
        yield self.talos_api
        # The nodes, pods such as metrics-server, and external monitoring.
        yield Opening("kubelet", (10250,), _unique(network.nodes, network.pod_subnets, firewall.kubelet))
        yield from self._pod_network()
        for name, workload in sorted(firewall.workloads.items()):
            sources = _unique(network.nodes, network.pod_subnets, workload.sources)
            if workload.tcp:
                yield Opening(f"workload-{name}-tcp", resolve_names(workload.tcp), sources)
            if workload.udp:
                yield Opening(f"workload-{name}-udp", resolve_names(workload.udp), sources, "udp")

    def _pod_network(self) -> Iterator[Opening]:
        """Yield the CNI ports. Traffic between pods on different nodes comes from a node address."""
        network, nodes = self.topology.network, _unique(self.topology.network.nodes)
        if cni_ports := network.cni_ports:
            if cni_ports.tcp:
                yield Opening("pod-network-tcp", cni_ports.tcp, nodes)
            if cni_ports.udp:
                yield Opening("pod-network-udp", cni_ports.udp, nodes, "udp")
            if cni_ports.ipip:
                yield Opening("pod-network-ipip", (), nodes, "ipip")
        elif network.cni == "flannel":
            yield Opening("pod-network-vxlan", (4789,), nodes, "udp")
        else:  # With cni: none, assume Cilium: VXLAN, health checks and Hubble.
            yield Opening("pod-network-vxlan", (8472,), nodes, "udp")
            yield Opening("pod-network-health", (4240, 4244), nodes)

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


def _unique(*subnets: Iterable[IPv4Network | IPv6Network]) -> Subnets:
    return tuple(dict.fromkeys(subnet for group in subnets for subnet in group))
