"""Private networks, the addresses in them, and their way out."""

import ipaddress
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_KEPT = (0, 1, -2, -1)
"""The addresses of a private network that are nobody's."""


class Vpc(Thing):
    """A VPC."""

    schema, kind = package.VPC, "vpc"
    replaced_by = frozenset({"enableTransitivity", "projectId", "region"})


class PrivateNetwork(Thing):
    """A private network with one subnet of IPv4."""

    schema, kind = package.PRIVATE_NETWORK, "private network"
    needs = (("vpcId", "vpc"),)
    replaced_by = frozenset({"ipv4Subnet", "ipv6Subnets", "projectId", "region", "vpcId"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want a subnet: the lab chooses none."""
        given = get(inputs, "ipv4Subnet", "subnet")
        return [] if given else [Failure("ipv4Subnet", "ipv4Subnet: the lab knows networks whose subnet is given")]

    def identify(self, planned: Properties) -> str:
        """Return an id of its region: a zone is only what the provider took of it before."""
        return self._cloud.identity({"region": planned["region"]})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse addresses that another network of the VPC has."""
        cidr = ipaddress.ip_network(planned["ipv4Subnet"]["subnet"])
        for other in users(things, planned["vpcId"], self.kind):
            if other is not things.get(identity) and cidr.overlaps(ipaddress.ip_network(other["cidr"])):
                raise ProviderError(f"subnet {cidr} overlaps with that of private network {other['name']}")
        return {"cidr": str(cidr)}


class Address(Thing):
    """An address that is reserved in a private network, for whatever is attached with it."""

    schema, kind = package.ADDRESS, "address"
    needs = (("sources.*.privateNetworkId", "private network"),)
    replaced_by = frozenset({"address", "isIpv6", "projectId", "region"})
    told = ("address", "sources", "tags")
    computed = ("addressCidr",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want an address: the lab chooses none."""
        return [] if inputs.get("address") else [Failure("address", "address: the lab reserves what is given")]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse one that cannot be had, and one that something has."""
        address, network = ipaddress.ip_address(planned["address"]), planned["sources"][0]["privateNetworkId"]
        cidr = ipaddress.ip_network(things[network]["cidr"])
        if address not in cidr or address in map(cidr.__getitem__, _KEPT):
            raise ProviderError(f"address {address} cannot be booked in {cidr}")
        if str(address) in booked(network, things, identity):
            raise ProviderError(f"address {address} is already booked")
        return {"address": str(address), "network": network, "tags": planned.get("tags") or []}

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Tell the address as a network has it."""
        return {"addressCidr": f"{planned['address']}/32"}


def booked(network: str, things: Things, identity: str) -> set[str]:
    """Return the addresses of a network that others have."""
    kinds = (Address.kind, "database instance")
    there = (each for each in users(things, network) if each["kind"] in kinds)
    return {each["address"] for each in there if each is not things.get(identity)}


def attach(address: str, network: str, identity: str, things: Things) -> str:
    """Return a reserved address for what is attached to a network; raise where it is another's."""
    reserved = things[address]
    if reserved["network"] != network:
        raise ProviderError(f"address {reserved['address']} is not of private network {things[network]['name']}")
    for other in users(things, address):
        if other is not things.get(identity):
            raise ProviderError(f"address {reserved['address']} is already attached to {other['kind']} {other['name']}")
    return str(reserved["address"])


class PublicGateway(Thing):
    """A public gateway."""

    schema, kind = package.GATEWAY, "public gateway"
    needs = (("ipId", "public address"),)
    replaced_by = frozenset({"ipId", "projectId", "zone"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse an address that another gateway has."""
        for other in users(things, planned.get("ipId", ""), self.kind):
            if other is not things.get(identity):
                raise ProviderError(f"the address is already attached to gateway {other['name']}")
        return {}


class GatewayNetwork(Thing):
    """A gateway in a private network. Machines get a route through it only where it pushes one."""

    schema, kind = package.GATEWAY_NETWORK, "gateway network"
    needs = (
        ("gatewayId", "public gateway"),
        ("privateNetworkId", "private network"),
        ("ipamConfigs.*.ipamIpId", "address"),
    )
    replaced_by = frozenset({"gatewayId", "privateNetworkId", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse what only gateways of before took."""
        old = [each for each in ("dhcpId", "enableDhcp", "cleanupDhcp", "staticAddress") if each in inputs]
        return [Failure(each, f"{each}: is of gateways that are no more; use ipamConfigs") for each in old]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the address."""
        config = get(planned, "ipamConfigs", 0, default={})
        if address := config.get("ipamIpId"):
            attach(address, planned["privateNetworkId"], identity, things)
        return {"routes": bool(config.get("pushDefaultRoute")) and planned.get("enableMasquerade", True)}


def has_a_way_out(network: str, things: Things) -> bool:
    """Tell whether a machine that asks for its address in a network gets a default route."""
    return things[network].get("routed") or any(each["routes"] for each in users(things, network, GatewayNetwork.kind))
