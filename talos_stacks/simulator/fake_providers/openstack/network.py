"""Networks, subnets and their way out."""

import ipaddress
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.values import Properties

_AUTOMATIC = ("slaac", "dhcpv6-stateless")
"""How servers find an address of IPv6 themselves."""


def take(address: str, subnet: str, identity: str, things: Things) -> dict[str, Any]:
    """Return an address as a fact; raise for one outside of its subnet, and for one that something else has."""
    cidr = ipaddress.ip_network(things[subnet]["cidr"])
    if things[subnet].get("automatic"):
        raise ProviderError(f"IPv6 address {address} can not be directly assigned to a port on subnet {subnet}")
    if ipaddress.ip_address(address) not in cidr or address in map(str, (cidr[0], cidr[-1])):
        raise ProviderError(f"IP address {address} is not a valid IP for the specified subnet ({cidr})")
    for other, each in things.items():
        if other != identity and subnet in each["uses"] and address in (each.get("address"), each.get("second")):
            raise ProviderError(f"the IP address {address} is in use by {each['kind']} {each['name']}")
    return {"address": address}


class Network(Thing):
    """A network."""

    schema, kind = package.NETWORK, "network"
    replaced_by = frozenset({"availabilityZoneHints", "region", "tenantId", "transparentVlan", "valueSpecs"})


class Subnet(Thing):
    """A subnet; the pool of addresses that the cloud takes from is beside the gateway."""

    schema, kind = package.SUBNET, "subnet"
    needs = (("networkId", "network"),)
    replaced_by = frozenset(
        {"cidr", "ipVersion", "ipv6AddressMode", "ipv6RaMode", "networkId", "prefixLength", "region", "subnetpoolId"}
        | {"tenantId", "valueSpecs"}
    )

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse addresses that another subnet of the network has, and a gateway that could be given away."""
        cidr, gateway = ipaddress.ip_network(planned["cidr"]), planned.get("gatewayIp")
        version = get(planned, "ipVersion", default=4)
        if cidr.version != version:
            raise ProviderError(f"invalid input for cidr: '{cidr}' does not match the ip_version '{version}'")
        for other in users(things, planned["networkId"], self.kind):
            if other is not things.get(identity) and cidr.overlaps(ipaddress.ip_network(other["cidr"])):
                raise ProviderError(f"requested subnet with cidr {cidr} overlaps with another subnet")
        for pool in planned.get("allocationPools") or ():
            start, end = (ipaddress.ip_address(pool[key]) for key in ("start", "end"))
            inside = start in cidr and end in cidr
            if not inside or not int(cidr[0]) < int(start) <= int(end) < int(cidr[-1]):
                raise ProviderError(f"the allocation pool {start}-{end} spans beyond the subnet cidr {cidr}")
            if gateway and int(start) <= int(ipaddress.ip_address(gateway)) <= int(end):
                raise ProviderError(f"gateway ip {gateway} conflicts with allocation pool {start}-{end}")
        return {"cidr": str(cidr), "gateway": gateway, "automatic": planned.get("ipv6AddressMode") in _AUTOMATIC}


class Router(Thing):
    """A router."""

    schema, kind = package.ROUTER, "router"
    needs = (("externalNetworkId", "network"),)
    replaced_by = frozenset({"availabilityZoneHints", "distributed", "region", "tenantId", "valueSpecs"})


class RouterInterface(Thing):
    """A router in a subnet, where it has the gateway's address."""

    schema, kind = package.ROUTER_INTERFACE, "router interface"
    needs = (
        ("routerId", "router"),
        ("subnetId", "subnet"),
    )
    replaced_by = frozenset({"portId", "region", "routerId", "subnetId"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the address."""
        return take(things[planned["subnetId"]]["gateway"], planned["subnetId"], identity, things)


class FloatingIpAssociate(Thing):
    """A floating address that leads to a port."""

    schema, kind = package.FLOATING_ASSOCIATE, "association"
    needs = (
        ("floatingIp", "floating address"),
        ("portId", "port"),
    )
    replaced_by = frozenset({"floatingIp", "region"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse a port without a way out."""
        subnet = next(each for each in things[planned["portId"]]["uses"] if things[each]["kind"] == "subnet")
        if not things[subnet].get("routed") and not users(things, subnet, "router interface"):
            raise ProviderError(f"external network is not reachable from subnet {subnet}")
        return {}
