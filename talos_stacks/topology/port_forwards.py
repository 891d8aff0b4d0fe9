"""The way to machines from outside of their network: ports of its gateway, each by the address that it leads to."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address

from talos_stacks.findings import Finding, Path
from talos_stacks.topology.topology import API_PORT, Topology

KEPT = "TALOS_STACKS_DOOR"
"""The variable by which the program knows that the ports are opened for it, and shut afterwards."""
TALOS_PORT = 50000
_TALOS, _KUBERNETES = 50000, 40000
"""The port of the gateway that stands for the first address of the network, for each of the two APIs."""
_SPAN = 10_000
"""How many addresses have ports."""


@dataclass(frozen=True)
class Opening:
    """A port of the gateway that leads to a port of a machine, or of the load balancer."""

    public_port: int
    address: IPv4Address | IPv6Address
    port: int


def openings(topology: Topology, left: Iterable[IPv4Address | IPv6Address] = ()) -> tuple[Opening, ...]:
    """Return the way to the Talos API of each machine, and to the Kubernetes API of load balancer and control planes.

    No other entry of the stack file changes a port. ``left`` are machines that are not in it any more, and have to
    leave the cluster.
    """
    nodes = (*topology.nodes, *topology.retiring)
    wanted = [(_TALOS, address, TALOS_PORT) for address in dict.fromkeys([*(node.address for node in nodes), *left])]
    wanted += [(_KUBERNETES, address, topology.endpoint.port) for _, address in _balancers(topology)]
    wanted += [(_KUBERNETES, node.address, API_PORT) for node in nodes if node.is_controlplane]
    return tuple(Opening(first + _place(topology, address), address, port) for first, address, port in wanted)


def ways(topology: Topology, left: Iterable[IPv4Address | IPv6Address] = ()) -> dict[str, str]:
    """Return what leads to each ``address:port`` and to the endpoint; nothing where machines are reached directly."""
    if not topology.platform.door:
        return {}
    gateway, found = topology.platform.entrances[0], openings(topology, left)
    front = next(each for each in found if each.port != TALOS_PORT)
    return {
        f"{topology.endpoint.host}:{topology.endpoint.port}": f"{gateway}:{front.public_port}",
        **{f"{each.address}:{each.port}": f"{gateway}:{each.public_port}" for each in found},
    }


def every_address_has_a_port(topology: Topology) -> Iterator[Finding]:
    """A large network has more addresses than the gateway has ports."""
    known: list[tuple[Path, IPv4Address | IPv6Address]] = [
        ((*topology.place_of(each), "address"), each.address) for each in topology.nodes
    ]
    known += [(("apiServer", "loadBalancers", index), each) for index, each in _balancers(topology)]
    for path, address in known if topology.platform.door else ():
        if _place(topology, address) >= _SPAN:
            message = f"has no port of the gateway: the first {_SPAN} addresses of the network have one"
            yield Finding.at(path, address, message, "take a lower one, or leave platform.talosApi out")


def old_machines_have_no_port(topology: Topology) -> Iterator[Finding]:
    """Who takes over a kubeadm cluster asks its etcd too."""
    if topology.platform.door and topology.kubeadm:
        message = "leads to no machine of the kubeadm cluster that is taken over"
        cure = "leave it out, and run where private addresses are reached"
        yield Finding.at(("platform", "talosApi", "open"), topology.platform.door, message, cure)


def _balancers(topology: Topology) -> Iterator[tuple[int, IPv4Address]]:
    """Yield the load balancers in the network, each with its place in the list."""
    for index, address in enumerate(topology.api_server.load_balancers):
        if isinstance(address, IPv4Address) and topology.network.network_of(address):
            yield index, address


def _place(topology: Topology, address: IPv4Address | IPv6Address) -> int:
    """Return which address of its network it is, from 0 on."""
    network = topology.network.network_of(address)
    return int(address) - int(network.network_address) if network else 0
