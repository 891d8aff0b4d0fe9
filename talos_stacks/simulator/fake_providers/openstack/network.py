"""Neutron networks, subnets, routers and floating IPs, and Octavia load balancers."""

import ipaddress
import os
from typing import Any, override

from pulumi_openstack import loadbalancer, networking

from talos_stacks.simulator.fake_providers.cloud import Cloud, Inventory, dependent_ids, dependents
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT, OpenStackResource
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import Properties

_AUTOMATIC = ("slaac", "dhcpv6-stateless")
"""The IPv6 modes in which servers choose their own address."""

_NO_REPLACEMENT = frozenset({"adminStateUp", "name", "tags"})
_ENABLED = frozendict({"adminStateUp": True})
OCTAVIA_PROVIDER = "LAB_OCTAVIA_PROVIDER"
_METHODS = {"amphora": ("LEAST_CONNECTIONS", "ROUND_ROBIN", "SOURCE_IP"), "ovn": ("SOURCE_IP", "SOURCE_IP_PORT")}
"""The methods of each Octavia provider. OVN's are ``OVN_NATIVE_LB_ALGORITHMS`` in ovn-octavia-provider."""


def allocate_address(address: str, subnet: str, resource_id: str, inventory: Inventory) -> dict[str, Any]:
    """Return the attributes for an address. Raises ProviderError if it is outside the subnet or in use."""
    cidr = ipaddress.ip_network(inventory[subnet]["cidr"])
    if inventory[subnet].get("automatic"):
        raise ProviderError(f"IPv6 address {address} can not be directly assigned to a port on subnet {subnet}")
    if ipaddress.ip_address(address) not in cidr or address in map(str, (cidr[0], cidr[-1])):
        raise ProviderError(f"IP address {address} is not a valid IP for the specified subnet ({cidr})")
    for other, entry in inventory.items():
        if other != resource_id and subnet in entry["uses"] and address in (entry.get("address"), entry.get("second")):
            raise ProviderError(f"the IP address {address} is in use by {entry['kind']} {entry['name']}")
    return {"address": address}


class Network(OpenStackResource):
    schema, kind = resource_schema(networking.Network), "network"
    replaced_by = frozenset({"availabilityZoneHints", "region", "tenantId", "transparentVlan", "valueSpecs"})
    cloud_defaults = frozendict({"adminStateUp": True, "mtu": 1450, "portSecurityEnabled": True, "tenantId": PROJECT})


class Subnet(OpenStackResource):
    """A subnet. Its allocation pools must not contain the gateway."""

    schema, kind = resource_schema(networking.Subnet), "subnet"
    references = (("networkId", "network"),)
    replaced_by = frozenset(
        {"cidr", "ipVersion", "ipv6AddressMode", "ipv6RaMode", "networkId", "prefixLength", "region", "subnetpoolId"}
        | {"tenantId", "valueSpecs"}
    )
    defaults = frozendict({"enableDhcp": True, "ipVersion": 4})

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a CIDR that overlaps another subnet, name servers of the other family, and invalid pools."""
        cidr, gateway = ipaddress.ip_network(planned["cidr"]), planned.get("gatewayIp")
        version = get(planned, "ipVersion", default=4)
        if cidr.version != version:
            raise ProviderError(f"invalid input for cidr: '{cidr}' does not match the ip_version '{version}'")
        for server in planned.get("dnsNameservers") or ():  # recorded from Neutron 29
            if ipaddress.ip_address(server).version != version:
                raise ProviderError(f"dns_nameserver '{server}' does not match the ip_version '{version}'.")
        for other in dependents(inventory, planned["networkId"], self.kind):
            if other is not inventory.get(resource_id) and cidr.overlaps(ipaddress.ip_network(other["cidr"])):
                raise ProviderError(f"requested subnet with cidr {cidr} overlaps with another subnet")
        for pool in planned.get("allocationPools") or ():
            start, end = (ipaddress.ip_address(pool[key]) for key in ("start", "end"))
            inside = start in cidr and end in cidr
            if not inside or not int(cidr[0]) < int(start) <= int(end) < int(cidr[-1]):
                raise ProviderError(f"the allocation pool {start}-{end} spans beyond the subnet cidr {cidr}")
            if gateway and int(start) <= int(ipaddress.ip_address(gateway)) <= int(end):
                raise ProviderError(f"gateway ip {gateway} conflicts with allocation pool {start}-{end}")
        return {"cidr": str(cidr), "gateway": gateway, "automatic": planned.get("ipv6AddressMode") in _AUTOMATIC}


class Router(OpenStackResource):
    schema, kind = resource_schema(networking.Router), "router"
    references = (("externalNetworkId", "network"),)
    replaced_by = frozenset({"availabilityZoneHints", "distributed", "region", "tenantId", "valueSpecs"})
    cloud_defaults = frozendict({"adminStateUp": True, "enableSnat": True, "tenantId": PROJECT})
    optional_computed = ("externalFixedIps",)


class RouterInterface(OpenStackResource):
    """A router's interface in a subnet, which has the gateway address."""

    schema, kind = resource_schema(networking.RouterInterface), "router interface"
    references = (("routerId", "router"), ("subnetId", "subnet"))
    replaced_by = frozenset({"portId", "region", "routerId", "subnetId"})
    cloud_defaults = frozendict()
    optional_computed = ("portId",)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"portId": resource_id}

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return allocate_address(inventory[planned["subnetId"]]["gateway"], planned["subnetId"], resource_id, inventory)


class FloatingIpAssociate(OpenStackResource):
    """The association of a floating IP with a port."""

    schema, kind = resource_schema(networking.FloatingIpAssociate), "association"
    references = (("floatingIp", "floating address"), ("portId", "port"))
    replaced_by = frozenset({"floatingIp", "region"})
    cloud_defaults = frozendict()
    optional_computed = ("fixedIp",)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"fixedIp": inventory[state["portId"]]["address"]}

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        subnet = next(used for used in inventory[planned["portId"]]["uses"] if inventory[used]["kind"] == "subnet")
        if not inventory[subnet].get("routed") and not dependents(inventory, subnet, "router interface"):
            raise ProviderError(f"external network is not reachable from subnet {subnet}")
        return {}


def _provider() -> str:
    return os.environ.get(OCTAVIA_PROVIDER) or "amphora"


class LoadBalancer(OpenStackResource):
    """A load balancer. Its VIP is on a port with the same id."""

    schema, kind = resource_schema(loadbalancer.LoadBalancer), "port"
    references = (("vipSubnetId", "subnet"), ("securityGroupIds.*", "security group"))
    replaced_by = frozenset(schema.inputs) - _NO_REPLACEMENT - {"securityGroupIds", "vipQosPolicyId"}
    computed = ("vipPortId",)
    defaults = _ENABLED
    optional_computed = ("vipNetworkId", "vipPortId")

    def __init__(self, cloud: Cloud) -> None:
        self.cloud_defaults = {"loadbalancerProvider": _provider(), "tenantId": PROJECT}
        super().__init__(cloud)

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return allocate_address(planned["vipAddress"], planned["vipSubnetId"], resource_id, inventory)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"vipPortId": resource_id, "vipNetworkId": inventory[state["vipSubnetId"]]["uses"][0]}


class Listener(OpenStackResource):
    """A TCP port of a load balancer."""

    schema, kind = resource_schema(loadbalancer.Listener), "listener"
    references = (("loadbalancerId", "port"),)
    replaced_by = frozenset({"loadbalancerId", "protocol", "protocolPort", "region", "tenantId"})
    defaults = _ENABLED
    cloud_defaults = frozendict(
        {"clientAuthentication": "NONE", "connectionLimit": -1, "tenantId": PROJECT, "timeoutMemberConnect": 5000}
    )
    optional_computed = ("defaultPoolId",)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"defaultPoolId": next(iter(dependent_ids(inventory, resource_id, Pool.kind)), "")}


class Pool(OpenStackResource):
    """The servers behind a listener."""

    schema, kind = resource_schema(loadbalancer.Pool), "pool"
    references = (("listenerId", "listener"), ("loadbalancerId", "port"))
    replaced_by = frozenset({"listenerId", "loadbalancerId", "protocol", "region", "tenantId"})
    defaults = _ENABLED

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a method that the cloud's Octavia provider lacks."""
        provider, method = _provider(), planned["lbMethod"]
        if method not in _METHODS.get(provider, (method,)):
            raise ProviderError(f"{provider} provider does not support {method} algorithm")
        return {}


class Monitor(OpenStackResource):
    """A pool's health monitor."""

    schema, kind = resource_schema(loadbalancer.Monitor), "monitor"
    references = (("poolId", "pool"),)
    replaced_by = frozenset({"poolId", "region", "tenantId", "type"})
    defaults = _ENABLED
    cloud_defaults = frozendict({"maxRetriesDown": 3, "tenantId": PROJECT})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        is_too_long = inputs["timeout"] > inputs["delay"]
        return [Failure("timeout", "timeout: must be no longer than delay")] if is_too_long else []


class Member(OpenStackResource):
    """A server in a pool."""

    schema, kind = resource_schema(loadbalancer.Member), "member"
    references = (("poolId", "pool"), ("subnetId", "subnet"))
    replaced_by = frozenset({"address", "poolId", "protocolPort", "region", "subnetId", "tenantId"})
    defaults = _ENABLED
    cloud_defaults = frozendict({"tenantId": PROJECT, "weight": 1})

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import ``POOL/MEMBER``."""
        return await super().import_resource(resource_id.rpartition("/")[2])

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        member = [planned[key] for key in ("poolId", "address", "protocolPort")]
        if any(entry.get("member") == member for other_id, entry in inventory.items() if other_id != resource_id):
            raise ProviderError(f"another member on this pool is already using {planned['address']}")
        return {"member": member}
