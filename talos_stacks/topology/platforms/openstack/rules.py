"""What must go together on OpenStack."""

from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.platforms.openstack.node import OpenStackNode
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyAddress

_FEWEST = 4
"""Bits that tell the addresses of a subnet apart."""


def _settings(topology: Topology) -> OpenStackSettings:
    assert isinstance(topology.platform, OpenStackSettings)  # noqa: S101 - PLATFORMS has chosen these rules by its kind
    return topology.platform


def _nodes(topology: Topology) -> Iterator[tuple[int, OpenStackNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, OpenStackNode))


def balanced(topology: Topology) -> list[AnyAddress]:
    """The addresses of load balancers that are on the servers' subnet."""
    nodes = topology.network.nodes
    return [address for address in topology.api_server.load_balancers if any(address in each for each in nodes)]


def taken(topology: Topology) -> Mapping[str, Sequence[str]]:
    """The ports and the floating address that a stack uses, and no other can."""
    floating = _settings(topology).floating_address
    return {
        "nodes.port": [node.port for _, node in _nodes(topology) if node.port],
        "platform.vipPort": [port for port in [_settings(topology).vip_port] if port],
        "platform.floatingAddress": [str(floating)] if floating else [],
    }


def somebody_asks(topology: Topology) -> Iterator[Finding]:
    """Either an application credential or a user."""
    settings = _settings(topology)
    if settings.application_credential is None and settings.user is None:
        cure = "give the id of an application credential, or platform.user"
        yield Finding.at(("platform", "applicationCredential"), NOTHING, "is missing, and so is platform.user", cure)
    elif settings.application_credential is not None and settings.user is not None:
        message = "is there beside platform.applicationCredential"
        yield Finding.at(("platform", "user"), NOTHING, message, "leave one of them out")


def adopted_servers_are_whole(topology: Topology) -> Iterator[Finding]:
    """A server is adopted with the port and the volumes that it has: new ones would be attached."""
    for index, node in _nodes(topology):
        if node.adopt and node.port is None:
            cure = "name it: `openstack port list --server ID` shows it"
            yield Finding.at(("nodes", index, "port"), NOTHING, f"is missing, and {node.name} is adopted", cure)
        for name, volume in node.volumes.items():
            if node.adopt and volume.adopt is None:
                message = f"is missing: it would be a new volume, and {node.name} is adopted as it is"
                cure = "name that which it has (`openstack server volume list ID`), or leave it out until later"
                yield Finding.at(("nodes", index, "volumes", name, "adopt"), NOTHING, message, cure)


def servers_share_a_subnet(topology: Topology) -> Iterator[Finding]:
    """All ports are on one subnet, or on one of IPv4 and one of IPv6."""
    cure = "put all servers into one: it can span availability zones"
    for family in (4, 6):
        count = sum(network.version == family for network in topology.network.nodes)
        if count > 1:
            message = f"has {count} networks{' of IPv6' * (family == 6)}, and the servers are made on one subnet"
            yield Finding.at(("network", "nodes"), NOTHING, message, cure)
    for name, zone in topology.zones.items():
        for network in zone.networks:
            if network not in topology.network.nodes:
                message = f"of {name} is a subnet of its own, and the servers are made on one"
                yield Finding.at(("zones", name, "network"), network, message, cure)


def servers_are_reached_over_ipv4(topology: Topology) -> Iterator[Finding]:
    """Load balancers and floating addresses lead to addresses of IPv4."""
    for index, node in enumerate(topology.nodes):
        if node.address.version == 6:
            message = f"of {node.name} is IPv6, and this program reaches servers on OpenStack over IPv4"
            yield Finding.at(("nodes", index, "address"), node.address, message, "write one of IPv4 before it")


def ipv6_has_a_subnet(topology: Topology) -> Iterator[Finding]:
    """A network that exists has a subnet for each family of IP that the servers have."""
    given = _settings(topology).network
    nodes = next((network for network in topology.network.nodes if network.version == 6), None)
    path = ("platform", "network", "ipv6Subnet")
    if given and nodes and not given.ipv6_subnet:
        message = f"is missing, and network.nodes has {nodes}"
        yield Finding.at(path, NOTHING, message, "give the id of its subnet, or leave IPv6 out")
    elif given and given.ipv6_subnet and not nodes:
        message = "is a subnet of IPv6, and network.nodes has none"
        yield Finding.at(path, given.ipv6_subnet, message, "add its addresses there, or leave it out")


def made_subnet_has_room(topology: Topology) -> Iterator[Finding]:
    """Beside the servers, a subnet has ports of the cloud's own."""
    for index, network in enumerate(topology.network.nodes):
        smallest = network.max_prefixlen - _FEWEST
        if _settings(topology).network is None and network.prefixlen > smallest:
            message = "is too small for a subnet that is made here, where the cloud takes addresses too"
            yield Finding.at(("network", "nodes", index), network, message, f"take a /{smallest} or a larger one")


def subnet_has_a_gateway(topology: Topology) -> Iterator[Finding]:
    """The machine configuration describes the interface whole, with the default route."""
    if any(topology.site_of(node).gateway is None for node in topology.nodes):
        cure = "give the gateway of the subnet, such as 10.0.0.1"
        yield Finding.at(("network", "gateway"), NOTHING, "is missing, and the servers get their route from here", cure)


def a_made_subnet_of_ipv6_has_a_gateway(topology: Topology) -> Iterator[Finding]:
    """The router that is made does not advertise itself, and has the gateway's address in the subnet."""
    made = [each for each in topology.network.nodes if each.version == 6 and _settings(topology).network is None]
    if made and not any(gateway in made[0] for gateway in topology.network.gateways):
        message = f"has no address in {made[0]}, where the router that is made needs one"
        yield Finding.at(("network", "gateway"), NOTHING, message, "add one, after that of IPv4")


def network_has_a_way_out(topology: Topology) -> Iterator[Finding]:
    """A network that is made gets a router; one that exists has its own."""
    settings, path = _settings(topology), ("platform", "externalNetwork")
    if settings.network is None and settings.external_network is None:
        message = "is missing, and without it the network that is made here reaches no Image Factory"
        yield Finding.at(path, NOTHING, message, "give the id of the external network, or platform.network")
    elif settings.network is not None and settings.external_network is not None:
        message = "is for the router of a network that is made, and platform.network names one"
        yield Finding.at(path, settings.external_network, message, "leave one of them out")


def load_balancer_has_an_address(topology: Topology) -> Iterator[Finding]:
    """The certificate of the API names the address, so it is known before the load balancer is there."""
    count = len(balanced(topology))
    if _settings(topology).load_balancer and count != 1:
        message = f"has {count or 'no'} addresses in network.nodes, where platform.loadBalancer makes one load balancer"
        yield Finding.at(("apiServer", "loadBalancers"), NOTHING, message, "give it one that is free")


def one_load_balancer(topology: Topology) -> Iterator[Finding]:
    """The control planes are behind one that is made, or behind one that exists."""
    settings = _settings(topology)
    if settings.load_balancer and settings.load_balancer_pool:
        message = "is there beside platform.loadBalancer, which makes another one"
        path = ("platform", "loadBalancerPool")
        yield Finding.at(path, settings.load_balancer_pool, message, "leave one of them out")


def vip_port_has_the_vip(topology: Topology) -> Iterator[Finding]:
    """The port is for the address alone."""
    settings = _settings(topology)
    if settings.vip_port and topology.network.vip is None:
        message = "keeps an address that is missing"
        path = ("platform", "vipPort")
        yield Finding.at(path, settings.vip_port, message, "write it as network.vip, or leave the port out")


def old_machines_are_on_a_network_that_exists(topology: Topology) -> Iterator[Finding]:
    """Where the network is made, nothing has been on it."""
    old = topology.kubeadm.nodes if topology.kubeadm and _settings(topology).network is None else ()
    if here := next((node for node in old if any(node.address in each for each in topology.network.nodes)), None):
        message = f"is missing, and {here.name} ({here.address}) is on one that exists"
        path = ("platform", "network")
        yield Finding.at(path, NOTHING, message, "give the ids of its network and of its subnet")


def floating_address_leads_to_the_api(topology: Topology) -> Iterator[Finding]:
    """It needs a port that outlives every server."""
    settings = _settings(topology)
    if settings.floating_address and not settings.load_balancer and topology.network.vip is None:
        message = "leads nowhere: there is neither network.vip nor platform.loadBalancer"
        path = ("platform", "floatingAddress")
        yield Finding.at(path, settings.floating_address, message, "add one of them, or leave it out")


def ports_are_used_once(topology: Topology) -> Iterator[Finding]:
    """A port belongs to one server."""
    seen: dict[str, str] = {}
    for index, node in _nodes(topology):
        if node.port in seen:
            message = f"is also the port of {seen[node.port]}"
            yield Finding.at(("nodes", index, "port"), node.port, message, "give every node a port of its own")
        elif node.port:
            seen[node.port] = node.name


def volumes_are_told_apart(topology: Topology) -> Iterator[Finding]:
    """A server's volumes differ in size: the names of devices can change, and their serials are not known before."""
    for index, node in _nodes(topology):
        seen: dict[int, str] = {}
        for name, volume in node.volumes.items():
            if volume.size in seen:
                message = f"GiB is also the size of {seen[volume.size]}, and Talos tells volumes apart by their size"
                path = ("nodes", index, "volumes", name, "size")
                yield Finding.at(path, volume.size, message, f"write {volume.size + 1}, or another size")
            seen.setdefault(volume.size, name)
