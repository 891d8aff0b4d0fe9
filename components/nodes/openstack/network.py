"""The subnets that all servers are on, one for each family of IP: those that exist, or that are made with a router."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_openstack import networking

from talos_stacks.topology import Topology
from talos_stacks.topology.types import AnyAddress, AnyNetwork

from .provider import settings_of


@dataclass(frozen=True)
class Network:
    """Where ports are made; ``routed`` is there when the subnets have a way out."""

    id: pulumi.Input[str]
    subnets: Mapping[int, pulumi.Input[str]]
    """By family of IP."""
    routed: Sequence[pulumi.Resource] = ()

    @property
    def subnet(self) -> pulumi.Input[str]:
        """That of IPv4."""
        return self.subnets[4]

    def fixed(self, addresses: Iterable[AnyAddress]) -> list[networking.PortFixedIpArgs]:
        """Return what gives a port these addresses."""
        return [
            networking.PortFixedIpArgs(subnet_id=self.subnets[each.version], ip_address=str(each)) for each in addresses
        ]


def network(topology: Topology, opts: pulumi.ResourceOptions) -> Network:
    """Return the network that the stack names, or make one."""
    settings, region = settings_of(topology), settings_of(topology).region
    if settings.network:
        known = {4: settings.network.subnet, 6: settings.network.ipv6_subnet}
        return Network(settings.network.id, {family: subnet for family, subnet in known.items() if subnet})
    made = networking.Network("network", name=topology.name, region=region, opts=opts)
    router = networking.Router(
        "router", name=topology.name, region=region, external_network_id=settings.external_network, opts=opts
    )
    subnets: dict[int, pulumi.Input[str]] = {}
    routed = []
    for nodes in topology.network.nodes:
        family = "" if nodes.version == 4 else "-ipv6"
        subnet = _subnet(f"subnet{family}", topology, nodes, made.id, opts)
        subnets[nodes.version] = subnet.id
        routed.append(
            networking.RouterInterface(
                f"router{family}", region=region, router_id=router.id, subnet_id=subnet.id, opts=opts
            )
        )
    return Network(made.id, subnets, routed)


def _subnet(
    name: str, topology: Topology, nodes: AnyNetwork, network: pulumi.Input[str], opts: pulumi.ResourceOptions
) -> networking.Subnet:
    gateway = next(each for each in topology.network.gateways if each.version == nodes.version)
    start, end = _pool(nodes, gateway)
    return networking.Subnet(
        name,
        name=topology.name,
        region=settings_of(topology).region,
        network_id=network,
        cidr=str(nodes),
        ip_version=6 if nodes.version == 6 else None,
        gateway_ip=str(gateway),
        dns_nameservers=[str(server) for server in topology.network.nameservers],
        # Servers read their addresses from the config drive; a DHCP server would take some for itself.
        enable_dhcp=False,
        allocation_pools=[networking.SubnetAllocationPoolArgs(start=str(start), end=str(end))],
        opts=opts,
    )


def _pool(nodes: AnyNetwork, gateway: AnyAddress) -> tuple[AnyAddress, AnyAddress]:
    """Where OpenStack takes addresses that nobody chose: the last quarter of the subnet without the gateway in it."""
    quarter = [each for each in nodes.subnets(prefixlen_diff=2) if gateway not in each][-1]
    return quarter.network_address, quarter.broadcast_address - 1
