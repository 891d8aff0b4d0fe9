"""VPCs, private networks, reserved addresses and public gateways."""

import ipaddress
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_RESERVED = (0, 1, -2, -1)
"""The indexes of the addresses that Scaleway reserves in a private network."""


class Vpc(CloudResource):
    """A VPC."""

    schema, kind = package.VPC, "vpc"
    replaced_by = frozenset({"enableTransitivity", "projectId", "region"})


class PrivateNetwork(CloudResource):
    """A private network with one IPv4 subnet."""

    schema, kind = package.PRIVATE_NETWORK, "private network"
    references = (("vpcId", "vpc"),)
    replaced_by = frozenset({"ipv4Subnet", "ipv6Subnets", "projectId", "region", "vpcId"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require a subnet, since the lab does not assign one."""
        subnet = get(inputs, "ipv4Subnet", "subnet")
        return [] if subnet else [Failure("ipv4Subnet", "ipv4Subnet: the lab needs an explicit subnet")]

    def new_id(self, planned: Properties) -> str:
        """Return a regional id. The ``zone`` property is a leftover from earlier provider versions."""
        return self._cloud.generate_id({"region": planned["region"]})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a subnet that overlaps another network of the VPC."""
        cidr = ipaddress.ip_network(planned["ipv4Subnet"]["subnet"])
        for other in dependents(inventory, planned["vpcId"], self.kind):
            if other is not inventory.get(resource_id) and cidr.overlaps(ipaddress.ip_network(other["cidr"])):
                raise ProviderError(f"subnet {cidr} overlaps with that of private network {other['name']}")
        return {"cidr": str(cidr)}


class Address(CloudResource):
    """An IPAM reservation in a private network."""

    schema, kind = package.ADDRESS, "address"
    references = (("sources.*.privateNetworkId", "private network"),)
    replaced_by = frozenset({"address", "isIpv6", "projectId", "region"})
    importable = ("address", "sources", "tags")
    computed = ("addressCidr",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require an address, since the lab does not assign one."""
        return [] if inputs.get("address") else [Failure("address", "address: the lab needs an explicit address")]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject an address that is outside the subnet, reserved by Scaleway or already booked."""
        address, network = ipaddress.ip_address(planned["address"]), planned["sources"][0]["privateNetworkId"]
        cidr = ipaddress.ip_network(inventory[network]["cidr"])
        if address not in cidr or address in map(cidr.__getitem__, _RESERVED):
            raise ProviderError(f"address {address} cannot be booked in {cidr}")
        if str(address) in booked_addresses(network, inventory, resource_id):
            raise ProviderError(f"address {address} is already booked")
        return {"address": str(address), "network": network, "tags": planned.get("tags") or []}

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Return the address in CIDR notation."""
        return {"addressCidr": f"{planned['address']}/32"}


def booked_addresses(network: str, inventory: Inventory, resource_id: str) -> set[str]:
    """Return the addresses that other resources have booked in a network."""
    kinds = (Address.kind, "database instance")
    holders = (entry for entry in dependents(inventory, network) if entry["kind"] in kinds)
    return {entry["address"] for entry in holders if entry is not inventory.get(resource_id)}


def attach(address: str, network: str, resource_id: str, inventory: Inventory) -> str:
    """Return the IP of a reservation. Raises ProviderError if it is in another network or already attached."""
    reserved = inventory[address]
    if reserved["network"] != network:
        raise ProviderError(f"address {reserved['address']} is not of private network {inventory[network]['name']}")
    for other in dependents(inventory, address):
        if other is not inventory.get(resource_id):
            raise ProviderError(f"address {reserved['address']} is already attached to {other['kind']} {other['name']}")
    return str(reserved["address"])


class PublicGateway(CloudResource):
    """A public gateway."""

    schema, kind = package.GATEWAY, "public gateway"
    references = (("ipId", "public address"),)
    replaced_by = frozenset({"ipId", "projectId", "zone"})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject an address that another gateway uses."""
        for other in dependents(inventory, planned.get("ipId", ""), self.kind):
            if other is not inventory.get(resource_id):
                raise ProviderError(f"the address is already attached to gateway {other['name']}")
        return {}


class GatewayNetwork(CloudResource):
    """A gateway's attachment to a private network. Machines get a default route only if it pushes one."""

    schema, kind = package.GATEWAY_NETWORK, "gateway network"
    references = (
        ("gatewayId", "public gateway"),
        ("privateNetworkId", "private network"),
        ("ipamConfigs.*.ipamIpId", "address"),
    )
    replaced_by = frozenset({"gatewayId", "privateNetworkId", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject the properties of legacy gateways."""
        legacy = [key for key in ("dhcpId", "enableDhcp", "cleanupDhcp", "staticAddress") if key in inputs]
        return [Failure(key, f"{key}: only legacy gateways support it; use ipamConfigs") for key in legacy]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the reserved address."""
        config = get(planned, "ipamConfigs", 0, default={})
        if address := config.get("ipamIpId"):
            attach(address, planned["privateNetworkId"], resource_id, inventory)
        return {"routes": bool(config.get("pushDefaultRoute")) and planned.get("enableMasquerade", True)}


def has_default_route(network: str, inventory: Inventory) -> bool:
    """Return whether DHCP in a private network provides a default route."""
    return inventory[network].get("routed") or any(
        entry["routes"] for entry in dependents(inventory, network, GatewayNetwork.kind)
    )
