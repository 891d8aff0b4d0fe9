"""Addresses and networks: what must lie inside what, and what must be apart."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import combinations

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.addresses import overlap, unusable
from talos_stacks.topology.ip_families import is_beside
from talos_stacks.topology.network import DEFAULT_SUBNETS
from talos_stacks.topology.node import Node
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyNetwork

_WHAT = {"vip": "the VIP", "gateway": "the gateway", "loadBalancers": "the load balancer"}


def endpoint_is_known(topology: Topology) -> Iterator[Finding]:
    """Several control planes need an address in front of them."""
    if topology.endpoint_given is None and topology.network.vip is None and len(topology.controlplanes) > 1:
        message = f"is missing, and there are {len(topology.controlplanes)} control planes without a VIP"
        cure = "give network.vip, or the URL of a load balancer in front of them, such as https://k8s.example.net:6443"
        yield Finding.at(("endpoint",), NOTHING, message, cure)


def endpoint_is_no_node(topology: Topology) -> Iterator[Finding]:
    """The API's address is no node's, except on a single control plane: it must outlive every one of them."""
    if topology.endpoint_given is None or not topology.controlplanes:
        return
    for node in topology.nodes:
        alone = node.is_controlplane and len(topology.controlplanes) == 1
        is_its_own = topology.endpoint_given.address in node.every_address or topology.endpoint_given.host == node.name
        if is_its_own and not alone:
            cure = "give the address of a load balancer, a DNS name, or network.vip instead"
            yield Finding.at(("endpoint",), topology.endpoint_given, f"is the address of {node.name} alone", cure)


def networks_are_disjoint(topology: Topology) -> Iterator[Finding]:
    """Nodes, pods and services live in networks that share no address; the defaults count too."""
    network = topology.network
    named = [
        *(_places("nodes", network.nodes)),
        *(_places("podSubnets", network.pod_subnets)),
        *(_places("serviceSubnets", network.service_subnets)),
    ]
    for (first, one), (second, other) in combinations(named, 2):
        are_two = first[1] == second[1] != "nodes"
        is_told = are_two or unusable(one) or unusable(other)
        if overlap(one, other) and not is_told:
            cure = "give nodes, pods and services networks that share no address"
            message = f"shares addresses with {other}{_default(second[1], other)} in {'.'.join(map(str, second[:2]))}"
            yield Finding.at(first, one, message, cure)


def ipip_passes_no_firewall(topology: Topology) -> Iterator[Finding]:
    """Talos's firewall lets in TCP, UDP and ICMP alone."""
    if topology.firewall and topology.network.cni_ports and topology.network.cni_ports.ipip:
        message = "does not pass Talos's firewall"
        cure = "let the CNI use VXLAN, or leave out `firewall`"
        yield Finding.at(("network", "cniPorts", "ipip"), True, message, cure)


def gateway_is_in_the_node_network(topology: Topology) -> Iterator[Finding]:
    """A gateway is reached directly."""
    for gateway in topology.network.gateways:
        if not any(is_beside(gateway, network) for network in topology.network.nodes):
            message = f"is outside of the node network {_list(topology.network.nodes)}"
            yield Finding.at(("network", "gateway"), gateway, message, "give a router inside it")


def vip_is_on_the_control_planes_network(topology: Topology) -> Iterator[Finding]:
    """A layer-2 address moves between machines of one network only."""
    for vip in topology.network.vips:
        home = topology.home_of(vip)
        if home is None:
            message = f"is outside of the node network {_list(topology.network.nodes)}"
            yield Finding.at(("network", "vip"), vip, message, "give a free address inside it")
            continue
        for node in topology.controlplanes:
            address = next((each for each in node.addresses if each.version == vip.version), None)
            own = topology.home_of(address) if address else None
            if address is None:
                message = f"is IPv{vip.version}, and the control plane {node.name} has no address of that family"
                yield Finding.at(("network", "vip"), vip, message, f"give {node.name} one, or leave this VIP out")
            elif own is not None and own != home:
                message = f"is in {home} and cannot cross a router to the control plane {node.name} in {own}"
                cure = "put all control planes into the VIP's network, or use a load balancer and endpoint instead"
                yield Finding.at(("network", "vip"), vip, message, cure)


def shared_addresses_are_no_node(topology: Topology) -> Iterator[Finding]:
    """VIP, gateways and load balancers have addresses of their own."""
    owners = {address: node.name for node in topology.nodes for address in node.every_address}
    for loc, address in _shared(topology):
        if address in owners:
            what = next(words for key, words in _WHAT.items() if key in loc)
            message = f"is also the address of {owners[address]}"
            yield Finding.at(loc, address, message, f"give {what} an address that no node has")
    for vip in topology.network.vips:
        if vip in topology.network.gateways:
            yield Finding.at(("network", "vip"), vip, "is also the gateway", "give the VIP a free address")


def _shared(topology: Topology) -> Iterator[tuple[Path, IPv4Address | IPv6Address]]:
    """The addresses that are no single node's own: VIPs, gateways, load balancers."""
    yield from ((("network", "vip"), vip) for vip in topology.network.vips)
    yield from (((*loc, "gateway"), gateway) for loc, site in topology.sites for gateway in site.gateways)
    for index, address in enumerate(topology.api_server.load_balancers):
        yield ("apiServer", "loadBalancers", index), address


def _servers(topology: Topology) -> Iterator[tuple[Path, object]]:
    """The servers of names, and of time, which may have DNS names."""
    for loc, site in topology.sites:
        yield from (((*loc, "nameservers", index), address) for index, address in enumerate(site.nameservers))
        yield from (((*loc, "timeServers", index), host) for index, host in enumerate(site.time_servers))


def _address(where: object) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address("127.0.0.1" if where == "localhost" else str(where))
    except ValueError:  # a DNS name, or nothing
        return None


def addresses_are_unique(topology: Topology) -> Iterator[Finding]:
    """An address belongs to one node."""
    seen: dict[object, str] = {}
    for loc, address, node in own_addresses(topology):
        if address in seen:
            message = f"is also the address of {seen[address]}"
            yield Finding.at(loc, address, message, "give every node an address of its own")
        seen.setdefault(address, node.name)


def addresses_are_in_the_node_network(topology: Topology) -> Iterator[Finding]:
    """Every node is in the node network."""
    for loc, address, node in own_addresses(topology):
        if topology.home_of(address) is None:
            message = f"of {node.name} is outside of the node network {_list(topology.network.nodes)}"
            cure = "correct the address, or add its network to network.nodes"
            yield Finding.at(loc, address, message, cure)


def own_addresses(topology: Topology) -> Iterator[tuple[Path, IPv4Address | IPv6Address, Node]]:
    """The nodes' own addresses, each with its place and its node."""
    for index, node in enumerate(topology.nodes):
        yield from ((("nodes", index, "address"), address, node) for address in node.addresses)


def addresses_are_machines(topology: Topology) -> Iterator[Finding]:
    """No node, VIP, gateway, server or load balancer has the first or the last address of a node network."""
    given = topology.endpoint_given
    addresses: list[tuple[Path, IPv4Address | IPv6Address | None, str]] = [
        *((loc, address, f"of {node.name} ") for loc, address, node in own_addresses(topology)),
        *((loc, _address(where), "") for loc, where in (*_shared(topology), *_servers(topology))),
        (("endpoint",), given.address if given else None, ""),
    ]
    for loc, address, whose in addresses:
        home = topology.home_of(address) if address else None
        if home is not None and home.num_addresses > 2 and address in (home.network_address, home.broadcast_address):
            message = f"{whose}is the first or last address of {home}, which is no machine's"
            yield Finding.at(loc, address, message, "give one in between")


def servers_are_other_machines(topology: Topology) -> Iterator[Finding]:
    """No machine reaches another at a loopback address, nor a router beyond its link at a link-local one.

    Machines that are simulated on loopback addresses do. Clouds serve names and time at link-local ones.
    """
    if all(each.is_loopback for each in topology.network.nodes):
        return
    given = topology.endpoint_given
    for loc, where in (*_shared(topology), *_servers(topology), (("endpoint",), given and given.host)):
        address = _address(where)
        if address and address.is_loopback:
            yield Finding.at(loc, where, "is each machine itself", "give the address that all machines reach it at")
        elif address and address.is_link_local and loc == ("endpoint",):
            yield Finding.at(loc, where, "is only reached on its own link", "give an address that is routed")


def servers_have_a_family_of_the_nodes(topology: Topology) -> Iterator[Finding]:
    """Machines without an IPv4 address reach none; one of IPv6 they may have of a router's making."""
    has_ipv4 = any(address.version == 4 for node in topology.nodes for address in node.every_address)
    if has_ipv4 or not topology.platform.gives_ipv6:
        return
    given = topology.endpoint_given
    for loc, where in (*_shared(topology), *_servers(topology), (("endpoint",), given and given.host)):
        address = _address(where)
        if address and address.version == 4:
            yield Finding.at(loc, where, "is IPv4, and the nodes have IPv6 addresses alone", "give an IPv6 address")
    if any(not topology.site_of(node).nameservers for node in topology.nodes):
        message = "is missing, and the servers that Talos asks without it have IPv4 addresses"
        yield Finding.at(("network", "nameservers"), NOTHING, message, "give one that is reached over IPv6")


def servers_are_outside_of_the_cluster(topology: Topology) -> Iterator[Finding]:
    """A machine needs its servers before there are pods and services, whose addresses lead nowhere outside of them."""
    network, given = topology.network, topology.endpoint_given
    inside = [("pods", each) for each in network.pod_subnets] + [("services", each) for each in network.service_subnets]
    for loc, where in (*_shared(topology), *_servers(topology), (("endpoint",), given and given.host)):
        address = _address(where)
        if address is None or any(address in each for each in network.nodes):  # then the networks overlap
            continue
        for whose, each in inside:
            if address in each:
                message, cure = (
                    f"is in {each}, the network of {whose}",
                    f"give an address outside of it, or {whose} another network",
                )
                yield Finding.at(loc, where, message, cure)


def networks_are_of_machines(topology: Topology) -> Iterator[Finding]:
    """Nodes, pods and services have addresses that packets are routed to.

    Loopback is for machines that are simulated on one, and then all of them are on it.
    """
    network = topology.network
    rehearsed = all(each.is_loopback for each in network.nodes)
    places = [
        *(_places("nodes", network.nodes) if not rehearsed else ()),
        *_places("podSubnets", network.pod_subnets),
        *_places("serviceSubnets", network.service_subnets),
        *((("zones", name, "network"), network) for name, zone in topology.zones.items() for network in zone.networks),
    ]
    for loc, each in places:
        if (kind := unusable(each)) and not (rehearsed and loc[0] == "zones"):
            cure = "take one of a private range, such as 10.0.0.0/8, 192.168.0.0/16 or fd00::/8"
            yield Finding.at(loc, each, f"holds {kind}", cure)


def _places(key: str, networks: tuple[AnyNetwork, ...]) -> list[tuple[Path, AnyNetwork]]:
    return [(("network", key, index), network) for index, network in enumerate(networks)]


def _default(key: str | int, network: AnyNetwork) -> str:
    return " (the default)" if str(network) in DEFAULT_SUBNETS.get(str(key), {}).values() else ""


def _list(networks: tuple[AnyNetwork, ...]) -> str:
    return " or ".join(str(network) for network in networks)
