"""What must go together on Scaleway."""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.platforms.scaleway.node import ScalewayNode
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings
from talos_stacks.topology.port_forwards import ways
from talos_stacks.topology.topology import Topology

_KEPT = 2
"""Addresses at either end of a private network that Scaleway gives to nobody."""


def _settings(topology: Topology) -> ScalewaySettings:
    assert isinstance(topology.platform, ScalewaySettings)  # noqa: S101 - PLATFORMS has chosen these rules by its kind
    return topology.platform


def _nodes(topology: Topology) -> Iterator[tuple[int, ScalewayNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, ScalewayNode))


def balanced(topology: Topology) -> list[IPv4Address]:
    """The addresses of load balancers that are in the private network."""
    found = (address for address in topology.api_server.load_balancers if isinstance(address, IPv4Address))
    return [address for address in found if topology.network.network_of(address)]


def taken(topology: Topology) -> Mapping[str, Sequence[str]]:
    """The public address, its ports and the bucket that a stack uses, and no other can."""
    settings = _settings(topology)
    return {
        "platform.talosApi.open": list(ways(topology).values()),
        "platform.gateway.ip": [settings.gateway.ip] if settings.gateway.ip else [],
        "platform.imageBucket": [settings.bucket_of(topology.name)],
    }


def no_machine_holds_a_vip(topology: Topology) -> Iterator[Finding]:
    """A private network delivers to the addresses that its own DHCP server gave away, and limits gratuitous ARP."""
    if topology.network.vip:
        message = "cannot move between machines on Scaleway: a private network knows each address by one Instance"
        cure = "take it out, write it into apiServer.loadBalancers and endpoint, and platform.loadBalancer: LB-S"
        yield Finding.at(("network", "vip"), topology.network.vip, message, cure)


def adopted_instances_are_whole(topology: Topology) -> Iterator[Finding]:
    """An Instance is adopted in the network that it is in, with the volumes that it has: new ones would be attached."""
    settings = _settings(topology)
    for index, node in _nodes(topology):
        if node.adopt and settings.makes_a_network:
            message = f"is to be made, and {node.name}, which is adopted, is in one that exists"
            cure = "name that one in platform.privateNetwork, or its foundation in platform.foundation"
            yield Finding.at(("platform", "privateNetwork"), NOTHING, message, cure)
        volumes = [(("volumes", name), volume) for name, volume in node.volumes.items()]
        for place, volume in [(("ephemeral",), node.ephemeral), *volumes]:
            if node.adopt and volume and volume.adopt is None:
                message = f"is missing: it would be a new volume, and {node.name} is adopted as it is"
                cure = "name that which it has (`scw block volume list`), or leave it out until later"
                yield Finding.at(("nodes", index, *place, "adopt"), NOTHING, message, cure)


def machines_share_a_network(topology: Topology) -> Iterator[Finding]:
    """All Instances are in one private network."""
    cure = "put all Instances into one"
    count = sum(network.version == 4 for network in topology.network.nodes)
    if count > 1:
        message = f"has {count} networks, and the Instances are in one private network"
        yield Finding.at(("network", "nodes"), NOTHING, message, cure)
    for name, zone in topology.zones.items():
        if zone.network is not None and zone.network not in topology.network.nodes:
            message = f"of {name} is a network of its own, and the Instances are in one private network"
            yield Finding.at(("zones", name, "network"), zone.network, message, cure)


def network_has_one_way_out(topology: Topology) -> Iterator[Finding]:
    """A network that is made gets a gateway; one that exists has its own, and its VPC."""
    settings = _settings(topology)
    ip, path = settings.gateway.ip, ("platform", "gateway", "ip")
    if settings.makes_a_network:
        if ip is None:
            message = "is missing, and without a gateway the network that is made here reaches no Image Factory"
            cure = "give the id of the address (`scw vpc-gw ip list`), platform.foundation or platform.privateNetwork"
            yield Finding.at(path, NOTHING, message, cure)
        return
    source = "foundation" if settings.foundation else "privateNetwork"
    message = f"is for a network that is made, and platform.{source} names one"
    for place, value in ((path, ip), (("platform", "vpc"), settings.vpc)):
        if value is not None:
            yield Finding.at(place, value, message, "leave one of them out")


def network_has_one_source(topology: Topology) -> Iterator[Finding]:
    """The private network of a foundation is the one that machines are in."""
    settings = _settings(topology)
    if settings.foundation and settings.private_network:
        message = f"is named, and so is the foundation of {settings.foundation}, which has one"
        path = ("platform", "privateNetwork")
        yield Finding.at(path, settings.private_network, message, "leave one of them out")


def gateway_with_open_ports_is_known(topology: Topology) -> Iterator[Finding]:
    """Ports that stay open are resources, which need its id. For a run it is looked for by its address."""
    settings = _settings(topology)
    if settings.door is True and settings.private_network and settings.gateway.id is None:
        message = "is missing, and ports of a gateway that is there already are to stay open"
        cure = "give it (`scw vpc-gw gateway list`), or write platform.talosApi.open: during-up"
        yield Finding.at(("platform", "gateway", "id"), NOTHING, message, cure)


def gateway_has_an_address_inside(topology: Topology) -> Iterator[Finding]:
    """It is reserved before any machine asks for one."""
    if _settings(topology).makes_a_network and topology.network.gateway is None:
        message = "is missing, and the public gateway gets its address in the private network from here"
        yield Finding.at(("network", "gateway"), NOTHING, message, "give one that is free, such as 172.16.20.2")


def private_load_balancer_has_an_address(topology: Topology) -> Iterator[Finding]:
    """The certificate of the API names the address, so it is known before the load balancer is there."""
    count = len(balanced(topology))
    if _settings(topology).load_balancer and count != 1:
        message = f"has {count or 'no'} addresses in network.nodes, where platform.loadBalancer makes one load balancer"
        yield Finding.at(("apiServer", "loadBalancers"), NOTHING, message, "give it one that is free")


def addresses_can_be_reserved(topology: Topology) -> Iterator[Finding]:
    """Scaleway gives away neither the first two addresses of a private network nor the last two."""
    gateway = topology.network.gateway
    for path, address in ((("network", "gateway"), gateway), *reserved(topology)):
        network = topology.network.network_of(address) if address else None
        if address and isinstance(network, IPv4Network):
            yield from kept(path, address, network)


def kept(path: Path, address: IPv4Address, network: IPv4Network) -> Iterator[Finding]:
    """Yield what is wrong with an address that Scaleway keeps of a private network."""
    place = int(address) - int(network.network_address)
    if place < _KEPT or place >= network.num_addresses - _KEPT:
        first, last = network.network_address + _KEPT, network.broadcast_address - _KEPT
        message = f"cannot be reserved: Scaleway keeps the first two and the last two addresses of {network}"
        yield Finding.at(path, address, message, f"take one from {first} to {last}")


def reserved(topology: Topology) -> Iterator[tuple[Path, IPv4Address]]:
    """Yield the addresses that load balancers and nodes get, with their places."""
    for index, address in enumerate(topology.api_server.load_balancers):
        if isinstance(address, IPv4Address):
            yield ("apiServer", "loadBalancers", index), address
    for index, node in _nodes(topology):
        if isinstance(node.address, IPv4Address):
            yield ("nodes", index, "address"), node.address


def images_are_not_signed(topology: Topology) -> Iterator[Finding]:
    """Instances start without secure boot."""
    for name, image in topology.images.items():
        if image.secure_boot:
            message = "is not to be had on Scaleway: the Image Factory signs no image for it"
            yield Finding.at(("images", name, "secureBoot"), True, message, "leave it out")


def block_volumes_are_told_apart(topology: Topology) -> Iterator[Finding]:
    """The volumes of an Instance differ in size: the names of devices change with the order in which they come."""
    for index, node in _nodes(topology):
        seen = {node.ephemeral.size: "ephemeral"} if node.ephemeral else {}
        for name, volume in node.volumes.items():
            if volume.size in seen:
                message = f"GB is also the size of {seen[volume.size]}, and Talos tells volumes apart by their size"
                path = ("nodes", index, "volumes", name, "size")
                yield Finding.at(path, volume.size, message, f"write {volume.size + 1}, or another size")
            seen.setdefault(volume.size, name)
