"""The nodes' network, with one subnet per IP family. It is either an existing network or a new one with a router."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_openstack import networking

from talos_stacks.topology import Topology
from talos_stacks.topology.types import AnyAddress, AnyNetwork

from ...outputs.unknown import derived
from .provider import settings_of


@dataclass(frozen=True)
class Network:
    """The network in which ports are created."""

    id: pulumi.Input[str]
    subnets: Mapping[int, pulumi.Input[str]]
    """The subnet IDs by IP version."""
    router_interfaces: Sequence[pulumi.Resource] = ()
    """The router interfaces that give new subnets external connectivity."""

    @property
    def subnet(self) -> pulumi.Input[str]:
        """The ID of the IPv4 subnet."""
        return self.subnets[4]

    def fixed_ips(self, addresses: Iterable[AnyAddress]) -> list[networking.PortFixedIpArgs]:
        """Return the fixed IP arguments that assign these addresses to a port."""
        return [
            networking.PortFixedIpArgs(subnet_id=self.subnets[address.version], ip_address=str(address))
            for address in addresses
        ]


def get_or_create_network(topology: Topology, opts: pulumi.ResourceOptions) -> Network:
    """Return the network that the topology names, or create one."""
    settings, region = settings_of(topology), settings_of(topology).region
    if settings.network:
        subnet_ids = {4: settings.network.subnet, 6: settings.network.ipv6_subnet}
        return Network(settings.network.id, {family: subnet for family, subnet in subnet_ids.items() if subnet})
    # Nova caches the name until a server reboots, and the provider cannot refresh a server whose cached name is stale.
    keep_name = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(ignore_changes=["name"]))
    created = networking.Network("network", name=topology.name, region=region, opts=keep_name)
    router = networking.Router(
        "router", name=topology.name, region=region, external_network_id=settings.external_network, opts=opts
    )
    subnets: dict[int, pulumi.Input[str]] = {}
    routed = []
    for nodes in topology.network.nodes:
        family = "" if nodes.version == 4 else "-ipv6"
        subnet = _subnet(f"subnet{family}", topology, nodes, created.id, opts)
        subnets[nodes.version] = subnet.id
        routed.append(
            networking.RouterInterface(
                f"router{family}", region=region, router_id=router.id, subnet_id=subnet.id, opts=opts
            )
        )
    return Network(created.id, subnets, routed)


def _subnet(
    name: str, topology: Topology, cidr: AnyNetwork, network: pulumi.Input[str], opts: pulumi.ResourceOptions
) -> networking.Subnet:
    gateway = next(address for address in topology.network.gateways if address.version == cidr.version)
    start, end = (derived(topology, str(address), f"{cidr} {gateway}") for address in _allocation_pool(cidr, gateway))
    return networking.Subnet(
        name,
        name=topology.name,
        region=settings_of(topology).region,
        network_id=network,
        cidr=str(cidr),
        ip_version=6 if cidr.version == 6 else None,
        gateway_ip=str(gateway),
        dns_nameservers=[str(server) for server in topology.network.nameservers if server.version == cidr.version],
        # Servers read their addresses from the config drive, and a DHCP server would take addresses for itself.
        enable_dhcp=False,
        allocation_pools=[networking.SubnetAllocationPoolArgs(start=start, end=end)],
        opts=opts,
    )


def _allocation_pool(cidr: AnyNetwork, gateway: AnyAddress) -> tuple[AnyAddress, AnyAddress]:
    """Return the range for automatic allocation: the last quarter of the subnet that does not contain the gateway."""
    quarter = [part for part in cidr.subnets(prefixlen_diff=2) if gateway not in part][-1]
    return quarter.network_address, quarter.broadcast_address - 1
