"""The private network that all machines are in, and its way out: a foundation's, one that exists, or all of it made."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address

import pulumi
from pulumiverse_scaleway import ipam
from pulumiverse_scaleway import network as vpc

from talos_stacks.lifecycle.foundation_guard.spec import marks_of
from talos_stacks.topology import Topology

from ..base import Ground
from .provider import Place, place_of, settings_of


@dataclass(frozen=True)
class Network:
    """Where addresses are reserved; ``routed`` is there when a machine that asks for its address gets a route too.

    ``gateway`` is the id of its public gateway, where that is known. ``marks`` are the tags of what is reserved: by
    those of a cluster a foundation knows that one stands on it.
    """

    id: pulumi.Input[str]
    place: Place
    gateway: pulumi.Input[str] | None = None
    routed: Sequence[pulumi.Resource] = ()
    marks: Sequence[str] = ()

    def reserve(self, name: str, address: IPv4Address | IPv6Address, opts: pulumi.ResourceOptions) -> ipam.Ip:
        """Keep an address for what gets it later, so that it is known before, and nothing else takes it."""
        return ipam.Ip(
            name,
            address=str(address),
            sources=[ipam.IpSourceArgs(private_network_id=self.id)],
            tags=self.marks,
            project_id=self.place.project,
            region=self.place.region,
            opts=opts,
        )


def network(topology: Topology, ground: Ground | None, opts: pulumi.ResourceOptions) -> Network:
    """Return the private network of the foundation, or that which the stack names, or make one with a gateway."""
    settings, place, marks = settings_of(topology), place_of(topology), marks_of(pulumi.get_stack())
    gateway, inside = settings.gateway, topology.network.gateway
    if ground:
        return Network(ground.network, place, ground.gateway, marks=marks)
    if settings.private_network:
        known = place.zoned(gateway.id) if gateway.id else None
        return Network(place.regional(settings.private_network), place, known, marks=marks)
    (nodes,) = [each for each in topology.network.nodes if isinstance(each, IPv4Network)]
    assert gateway.ip and inside  # noqa: S101 - the rules of the platform want both for a network that is made
    made = Network(private_network(topology.name, nodes, settings.vpc, place, opts).id, place, marks=marks)
    door = public_gateway(topology.name, gateway.ip, gateway.type, place, opts)
    way = way_out(door.id, made, inside, opts)
    return replace(made, gateway=way.gateway_id, routed=(way,))


def private_network(
    name: str, subnet: IPv4Network, given: str | None, place: Place, opts: pulumi.ResourceOptions
) -> vpc.PrivateNetwork:
    """Make a private network, in the VPC that is given or in one of its own."""
    return vpc.PrivateNetwork(
        "network",
        name=name,
        vpc_id=place.regional(given) if given else _vpc(name, place, opts),
        ipv4_subnet=vpc.PrivateNetworkIpv4SubnetArgs(subnet=str(subnet)),
        project_id=place.project,
        region=place.region,
        opts=opts,
    )


def _vpc(name: str, place: Place, opts: pulumi.ResourceOptions) -> pulumi.Output[str]:
    return vpc.Vpc("vpc", name=name, project_id=place.project, region=place.region, opts=opts).id


def public_gateway(name: str, ip: str, kind: str, place: Place, opts: pulumi.ResourceOptions) -> vpc.PublicGateway:
    """Make a gateway with a public address that was reserved before."""
    return vpc.PublicGateway(
        "gateway",
        name=name,
        type=kind,
        ip_id=place.zoned(ip),
        bastion_enabled=False,
        project_id=place.project,
        zone=place.zone,
        opts=opts,
    )


def way_out(
    gateway: pulumi.Input[str], inside: Network, address: IPv4Address, opts: pulumi.ResourceOptions
) -> vpc.GatewayNetwork:
    """Let a gateway into a network. Without its default route, which comes with an address, no machine pulls images."""
    reserved = inside.reserve("gateway", address, opts)
    return vpc.GatewayNetwork(
        "gateway",
        gateway_id=gateway,
        private_network_id=inside.id,
        enable_masquerade=True,
        ipam_configs=[vpc.GatewayNetworkIpamConfigArgs(push_default_route=True, ipam_ip_id=reserved.id)],
        zone=inside.place.zone,
        opts=opts,
    )
