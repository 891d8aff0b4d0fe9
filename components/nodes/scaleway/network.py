"""The nodes' private network and its public gateway: a foundation's, an existing one, or a new one."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address

import pulumi
from pulumiverse_scaleway import ipam
from pulumiverse_scaleway import network as vpc

from talos_stacks.platforms.scaleway.network_users import tags_for_stack
from talos_stacks.topology import Topology

from ...outputs.unknown import hide_substitutes
from ..base import FoundationNetwork
from .provider import Locality, locality_of, settings_of


@dataclass(frozen=True)
class Network:
    """The private network in which addresses are reserved."""

    id: pulumi.Input[str]
    locality: Locality
    gateway: pulumi.Input[str] | None = None
    """The ID of the public gateway, if it is known."""
    route_dependencies: Sequence[pulumi.Resource] = ()
    """The resources that must exist for DHCP to give a machine its default route."""
    tags: Sequence[str] = ()
    """The tags of reserved addresses. A foundation detects by these tags that a cluster uses it."""

    def reserve(self, name: str, address: IPv4Address | IPv6Address, opts: pulumi.ResourceOptions) -> ipam.Ip:
        """Reserve an address in IPAM, so that it is known in advance and nothing else takes it."""
        return ipam.Ip(
            name,
            address=str(address),
            sources=[ipam.IpSourceArgs(private_network_id=self.id)],
            tags=self.tags,
            project_id=self.locality.project,
            region=self.locality.region,
            opts=opts,
        )


def get_or_create_network(
    topology: Topology, foundation_network: FoundationNetwork | None, opts: pulumi.ResourceOptions
) -> Network:
    """Return the foundation's network, or the one that the topology names, or create one with a gateway."""
    settings, locality, tags = settings_of(topology), locality_of(topology), tags_for_stack(pulumi.get_stack())
    gateway, gateway_address = settings.gateway, topology.network.gateway
    if foundation_network:
        return Network(foundation_network.network, locality, foundation_network.gateway, tags=tags)
    if settings.private_network:
        gateway_id = locality.zoned(gateway.id) if gateway.id else None
        network_id, gateway_id = hide_substitutes(topology, [locality.regional(settings.private_network), gateway_id])
        return Network(network_id, locality, gateway_id, tags=tags)
    (nodes,) = [subnet for subnet in topology.network.nodes if isinstance(subnet, IPv4Network)]
    assert gateway.ip and gateway_address  # noqa: S101 - validation requires both for a new network
    created = Network(
        create_private_network(topology.name, nodes, settings.vpc, locality, opts).id, locality, tags=tags
    )
    new_gateway = create_public_gateway(topology.name, gateway.ip, gateway.type, locality, opts)
    attachment = attach_gateway(new_gateway.id, created, created.reserve("gateway", gateway_address, opts), opts)
    return replace(created, gateway=attachment.gateway_id, route_dependencies=(attachment,))


def create_private_network(
    name: str, subnet: IPv4Network, vpc_id: str | None, locality: Locality, opts: pulumi.ResourceOptions
) -> vpc.PrivateNetwork:
    """Create a private network in the VPC ``vpc_id``, or in a new VPC."""
    return vpc.PrivateNetwork(
        "network",
        name=name,
        vpc_id=locality.regional(vpc_id) if vpc_id else _vpc(name, locality, opts),
        ipv4_subnet=vpc.PrivateNetworkIpv4SubnetArgs(subnet=str(subnet)),
        project_id=locality.project,
        region=locality.region,
        opts=opts,
    )


def _vpc(name: str, locality: Locality, opts: pulumi.ResourceOptions) -> pulumi.Output[str]:
    return vpc.Vpc("vpc", name=name, project_id=locality.project, region=locality.region, opts=opts).id


def create_public_gateway(
    name: str, ip: str, kind: str, locality: Locality, opts: pulumi.ResourceOptions
) -> vpc.PublicGateway:
    """Create a public gateway with an IP address that is already reserved."""
    return vpc.PublicGateway(
        "gateway",
        name=name,
        type=kind,
        ip_id=locality.zoned(ip),
        bastion_enabled=False,
        project_id=locality.project,
        zone=locality.zone,
        opts=opts,
    )


def attach_gateway(
    gateway: pulumi.Input[str], network: Network, reserved: ipam.Ip, opts: pulumi.ResourceOptions
) -> vpc.GatewayNetwork:
    """Attach a gateway to a network and push its default route over DHCP. Machines need the route to pull images."""
    return vpc.GatewayNetwork(
        "gateway",
        gateway_id=gateway,
        private_network_id=network.id,
        enable_masquerade=True,
        ipam_configs=[vpc.GatewayNetworkIpamConfigArgs(push_default_route=True, ipam_ip_id=reserved.id)],
        zone=network.locality.zone,
        opts=opts,
    )
