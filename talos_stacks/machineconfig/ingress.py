"""Who may open a connection to which port of a node: what the ingress firewall lets in."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Literal

from talos_stacks.topology import Node, Topology
from talos_stacks.topology.settings import Firewall

Subnets = tuple[IPv4Network | IPv6Network, ...]
_OPEN = {
    has_ipv6: Firewall.model_validate({"talosApi": everybody, "kubernetesApi": everybody})
    for has_ipv6, everybody in ((False, ["0.0.0.0/0"]), (True, ["0.0.0.0/0", "::/0"]))
}
"""Who reaches the APIs where the topology does not say, by whether nodes have IPv6."""


@dataclass(frozen=True)
class Opening:
    """Ports that some subnets reach."""

    name: str
    ports: tuple[int | str, ...]
    subnets: Subnets
    protocol: Literal["tcp", "udp", "ipip"] = "tcp"
    """The last one has no ports."""


@dataclass(frozen=True)
class Ingress:
    """The openings of a node. The ports are Talos's and Kubernetes's own."""

    topology: Topology
    node: Node

    @property
    def rules(self) -> tuple[Opening, ...]:
        """What the firewall of the node lets in; nothing without a firewall in the topology."""
        return self.openings if self.topology.firewall else ()

    @property
    def openings(self) -> tuple[Opening, ...]:
        """One for each service of the node."""
        return (*self._of_every_node(), *(self._of_control_planes() if self.node.is_controlplane else ()))

    @property
    def _firewall(self) -> Firewall:
        return self.topology.firewall or _OPEN[any(network.version == 6 for network in self.topology.network.nodes)]

    def _of_every_node(self) -> Iterator[Opening]:
        network, firewall = self.topology.network, self._firewall
        # The nodes, because control planes relay calls, and operators.
        yield Opening("talos-api", (50000,), _once(network.nodes, firewall.talos_api))
        # The nodes, pods such as metrics-server, and monitoring outside.
        yield Opening("kubelet", (10250,), _once(network.nodes, network.pod_subnets, firewall.kubelet))
        yield from self._of_pods()

    def _of_pods(self) -> Iterator[Opening]:
        """Packets between pods of two nodes come from a node."""
        network, nodes = self.topology.network, _once(self.topology.network.nodes)
        if own := network.cni_ports:
            if own.tcp:
                yield Opening("pod-network-tcp", own.tcp, nodes)
            if own.udp:
                yield Opening("pod-network-udp", own.udp, nodes, "udp")
            if own.ipip:
                yield Opening("pod-network-ipip", (), nodes, "ipip")
        elif network.cni == "flannel":
            yield Opening("pod-network-vxlan", (4789,), nodes, "udp")
        else:  # Without a CNI of Talos's: the VXLAN, health checks and Hubble of Cilium.
            yield Opening("pod-network-vxlan", (8472,), nodes, "udp")
            yield Opening("pod-network-health", (4240, 4244), nodes)

    def _of_control_planes(self) -> Iterator[Opening]:
        topology, network, firewall = self.topology, self.topology.network, self._firewall
        # Workers ask control planes for their certificates.
        yield Opening("trustd", (50001,), _once(network.nodes))
        # One that retires, and one of kubeadm's, is a member until it has left.
        members = [node.address for node in (*topology.controlplanes, *topology.retiring) if node.is_controlplane]
        members += [node.address for node in topology.move.control_planes] if topology.move else []
        yield Opening("etcd", ("2379-2380",), _once(map(ip_network, members)))
        # The nodes, pods, the load balancers, and whoever comes without them.
        balancers = [ip_network(address) for address in topology.api_server.load_balancers]
        clients = _once(network.nodes, network.pod_subnets, balancers, firewall.kubernetes_api)
        yield Opening("kubernetes-api", (6443,), clients)


def _once(*subnets: Iterable[IPv4Network | IPv6Network]) -> Subnets:
    return tuple(dict.fromkeys(subnet for each in subnets for subnet in each))
