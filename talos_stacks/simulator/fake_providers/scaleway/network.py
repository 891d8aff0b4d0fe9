"""VPCs, private networks, reserved addresses, and public gateways with their port forwards."""

import ipaddress
from collections.abc import Iterable
from http import HTTPStatus
from typing import Any, override

from pulumiverse_scaleway import ipam, network

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource, get
from talos_stacks.simulator.fake_providers.scaleway import resource
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.scaleway.resource import PRIVATE_IPS, ScalewayResource, derived_uuid, uuid_of
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_RESERVED = (0, 1, -2, -1)
"""The indexes of the addresses that Scaleway reserves in a private network."""
_SUBNET_OUTPUTS = ("address", "createdAt", "id", "prefixLength", "subnetMask", "updatedAt")
_IPV6_SUBNET = "fd5f:519c:6d46:68d5::/64"

_API_FIELDS = {
    "publicPort": "public_port",
    "privateIp": "private_ip",
    "privatePort": "private_port",
    "protocol": "protocol",
}


class Vpc(ScalewayResource):
    schema, kind = resource_schema(network.Vpc), "vpc"
    replaced_by = frozenset({"enableTransitivity", "projectId", "region"})
    constants = frozendict({"enableCustomRoutesPropagation": True, "enableRouting": True})


class PrivateNetwork(ScalewayResource):
    """A private network with one IPv4 subnet."""

    schema, kind = resource_schema(network.PrivateNetwork), "private network"
    references = (("vpcId", "vpc"),)
    replaced_by = frozenset({"ipv4Subnet", "ipv6Subnets", "projectId", "region", "vpcId"})
    constants = frozendict({"isRegional": True})
    optional_computed = ("ipv6Subnets", *(f"ipv4Subnet.{name}" for name in _SUBNET_OUTPUTS))
    not_imported = tuple(f"{subnet}.{name}" for subnet in ("ipv4Subnet", "ipv6Subnets") for name in _SUBNET_OUTPUTS)

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require a subnet, since the lab does not assign one."""
        subnet = get(inputs, "ipv4Subnet", "subnet")
        return [] if subnet else [Failure("ipv4Subnet", "ipv4Subnet: the lab needs an explicit subnet")]

    @override
    def new_id(self, planned: Properties) -> str:
        """Return a regional id. The ``zone`` property is a leftover from earlier provider versions."""
        return self._cloud.generate_id({"region": planned["region"]})

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        cidr = ipaddress.ip_network(planned["ipv4Subnet"]["subnet"])
        for other in dependents(inventory, planned["vpcId"], self.kind):
            if other is not inventory.get(resource_id) and cidr.overlaps(ipaddress.ip_network(other["cidr"])):
                raise ProviderError(f"subnet {cidr} overlaps with that of private network {other['name']}")
        return {"cidr": str(cidr)}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Describe the subnet, and add the IPv6 subnet that every private network gets."""
        ipv4, ipv6 = (_subnet(resource_id, cidr, planned) for cidr in (inventory[resource_id]["cidr"], _IPV6_SUBNET))
        return {"ipv4Subnet": ipv4, "ipv6Subnets": [ipv6]}


def _subnet(network_id: str, cidr: str, network: Properties) -> Properties:
    subnet = ipaddress.ip_network(cidr)
    return {
        "subnet": cidr,
        "id": derived_uuid(network_id, cidr),
        "address": str(subnet.network_address),
        "prefixLength": subnet.prefixlen,
        "subnetMask": ".".join(map(str, subnet.netmask.packed)),
        **{name: network[name] for name in ("createdAt", "updatedAt")},
    }


class Address(ScalewayResource):
    """An IPAM reservation in a private network."""

    schema, kind = resource_schema(ipam.Ip), "address"
    references = (("sources.*.privateNetworkId", "private network"),)
    replaced_by = frozenset({"address", "isIpv6", "projectId", "region"})
    computed = ("addressCidr",)
    optional_computed = ("sources.subnetId",)
    spellings = frozendict({"sources": resource.with_bare_ids("privateNetworkId")})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require an address, since the lab does not assign one."""
        return [] if inputs.get("address") else [Failure("address", "address: the lab needs an explicit address")]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject an address that is outside the subnet, reserved by Scaleway or already booked."""
        address, network = ipaddress.ip_address(planned["address"]), planned["sources"][0]["privateNetworkId"]
        cidr = ipaddress.ip_network(inventory[network]["cidr"])
        if address not in cidr or address in map(cidr.__getitem__, _RESERVED):
            raise ProviderError(f"address {address} cannot be booked in {cidr}")
        if str(address) in booked_addresses(network, inventory, resource_id):
            raise ProviderError(f"address {address} is already booked")
        return {"address": str(address), "network": network, "tags": planned.get("tags") or []}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Return the subnet, and the address with the subnet's prefix length."""
        network = inventory[resource_id]["network"]
        cidr = inventory[network]["cidr"]
        source = planned["sources"][0] | {"subnetId": derived_uuid(network, cidr)}
        return {"addressCidr": f"{planned['address']}/{cidr.partition('/')[2]}", "sources": [source]}

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Report only the subnet as the source. The provider takes the private network from the inputs."""
        resource_id, state = await super().import_resource(resource_id)
        return resource_id, state | {"sources": [{"subnetId": get(state, "sources", 0, "subnetId")}]}


def booked_addresses(network: str, inventory: Inventory, resource_id: str) -> set[str]:
    """Return the addresses that other resources have booked in a network."""
    kinds = (Address.kind, "database instance")
    holders = (entry for entry in dependents(inventory, network) if entry["kind"] in kinds)
    return {entry["address"] for entry in holders if entry is not inventory.get(resource_id)}


def private_ips(reservations: Iterable[str | None], inventory: Inventory) -> list[Properties]:
    return [{"id": address, "address": inventory[address]["address"]} for address in reservations if address]


def attach(address: str, network: str, resource_id: str, inventory: Inventory) -> str:
    """Return the IP of a reservation. Raises ProviderError if it is in another network or already attached."""
    reserved = inventory[address]
    if reserved["network"] != network:
        raise ProviderError(f"address {reserved['address']} is not of private network {inventory[network]['name']}")
    for other in dependents(inventory, address):
        if other is not inventory.get(resource_id):
            raise ProviderError(f"address {reserved['address']} is already attached to {other['kind']} {other['name']}")
    return str(reserved["address"])


class PublicGateway(ScalewayResource):
    schema, kind = resource_schema(network.PublicGateway), "public gateway"
    references = (("ipId", "public address"),)
    replaced_by = frozenset({"ipId", "projectId", "zone"})
    constants = frozendict({"allowedIpRanges": ["0.0.0.0/0"], "bastionPort": 61000, "status": "running"})

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        for other in dependents(inventory, planned.get("ipId", ""), self.kind):
            if other is not inventory.get(resource_id):
                raise ProviderError(f"the address is already attached to gateway {other['name']}")
        return {}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Return the bandwidth in Mbit/s. The lab knows that of the two smallest types."""
        return {"bandwidth": 100 if planned["type"] == "VPC-GW-S" else 1000}


class GatewayNetwork(ScalewayResource):
    """A gateway's attachment to a private network. Machines get a default route only if it pushes one."""

    schema, kind = resource_schema(network.GatewayNetwork), "gateway network"
    references = (
        ("gatewayId", "public gateway"),
        ("privateNetworkId", "private network"),
        ("ipamConfigs.*.ipamIpId", "address"),
    )
    replaced_by = frozenset({"gatewayId", "privateNetworkId", "zone"})
    constants = frozendict({"status": "ready"})
    defaults = frozendict({"enableMasquerade": True})
    optional_computed = ("privateIps",)
    not_imported = PRIVATE_IPS
    spellings = frozendict({"ipamConfigs": resource.with_bare_ids("ipamIpId")})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        legacy = [key for key in ("dhcpId", "enableDhcp", "cleanupDhcp", "staticAddress") if key in inputs]
        return [Failure(key, f"{key}: only legacy gateways support it; use ipamConfigs") for key in legacy]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        config = get(planned, "ipamConfigs", 0, default={})
        if address := config.get("ipamIpId"):
            attach(address, planned["privateNetworkId"], resource_id, inventory)
        return {"routes": bool(config.get("pushDefaultRoute")) and planned["enableMasquerade"]}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        reservations = (other for other in inventory[resource_id]["uses"] if inventory[other]["kind"] == Address.kind)
        return {"macAddress": resource.mac(resource_id).upper(), "privateIps": private_ips(reservations, inventory)}


def has_default_route(network: str, inventory: Inventory) -> bool:
    """Return whether DHCP in a private network provides a default route."""
    return inventory[network].get("routed") or any(
        entry["routes"] for entry in dependents(inventory, network, GatewayNetwork.kind)
    )


class Port(Resource):
    """A PAT rule. Its port is open for as long as it exists."""

    schema = resource_schema(network.PublicGatewayPatRule)
    replaced_by = frozenset({"zone"})
    uses_plugin_sdk = True
    defaults = frozendict({"protocol": "both"})

    def __init__(self, cloud: Cloud) -> None:
        self._cloud = cloud

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        times = {name: (state or {}).get(name, UNKNOWN) for name in ("createdAt", "updatedAt")}
        return {**self._cloud.default_location(self.schema), **times, **inputs}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        rule = {field: planned[name] for name, field in _API_FIELDS.items()}
        created = await self._call_api("POST", planned["zone"], rule | {"gateway_id": uuid_of(planned["gatewayId"])})
        if created is None:
            raise ProviderError("scaleway-sdk-go: resource is not found")
        return f"{planned['zone']}/{created['id']}", _state(planned["zone"], created)

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        rule = await self._call_api("GET", resource_id)
        return _state(resource_id.partition("/")[0], rule) if rule else None

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        if state := await self.read(resource_id, {}):
            return resource_id, state
        raise ProviderError(f"PAT rule {resource_id} could not be found")

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Restore the private port. The public port derives from the address, so the program changes nothing else."""
        if any(planned[name] != state[name] for name in ("publicPort", "privateIp")):
            raise ProviderError("the lab does not simulate moving a PAT rule")
        changes = {"private_port": planned["privatePort"], "protocol": planned["protocol"]}
        updated = await self._call_api("PATCH", resource_id, changes)
        if updated is None:
            raise ProviderError("scaleway-sdk-go: resource is not found")
        return _state(planned["zone"], updated)

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        await self._call_api("DELETE", resource_id)

    async def _call_api(self, method: str, target: str, body: Any = None) -> Any:
        """Send a request for a zone's rules or for the rule with an id. Return None if that does not exist."""
        zone, separator, rule = target.partition("/")
        response = await self._cloud.call_api(method, f"/vpc-gw/v2/zones/{zone}/pat-rules{separator}{rule}", body)
        if response.status == HTTPStatus.NOT_FOUND:
            return None
        if response.status >= HTTPStatus.BAD_REQUEST:
            raise ProviderError(f"scaleway-sdk-go: {response.json()['message']}")
        return response.json() if response.body else None


def _state(zone: str, rule: dict[str, Any]) -> Properties:
    values = {name: rule[field] for name, field in _API_FIELDS.items()}
    times = dict.fromkeys(("createdAt", "updatedAt"), rule["created_at"])
    return {**values, **times, "zone": zone, "gatewayId": f"{zone}/{rule['gateway_id']}"}
