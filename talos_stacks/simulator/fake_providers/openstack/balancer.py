"""Octavia load balancers. Only their addresses are modeled; the lab's own load balancer carries the traffic."""

import os
from types import MappingProxyType
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Cloud, Inventory
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.network import allocate_address
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT, OpenStackResource
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_NO_REPLACEMENT = frozenset({"adminStateUp", "name", "tags"})
_ENABLED = MappingProxyType({"adminStateUp": True})
OCTAVIA_PROVIDER = "LAB_OCTAVIA_PROVIDER"
_METHODS = {"amphora": ("LEAST_CONNECTIONS", "ROUND_ROBIN", "SOURCE_IP"), "ovn": ("SOURCE_IP", "SOURCE_IP_PORT")}
"""The methods of each Octavia provider. OVN's are ``OVN_NATIVE_LB_ALGORITHMS`` in ovn-octavia-provider."""


def _provider() -> str:
    return os.environ.get(OCTAVIA_PROVIDER) or "amphora"


class LoadBalancer(OpenStackResource):
    """A load balancer. Its VIP is on a port with the same id."""

    schema, kind = package.BALANCER, "port"
    references = (
        ("vipSubnetId", "subnet"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset(package.BALANCER.inputs) - _NO_REPLACEMENT - {"securityGroupIds", "vipQosPolicyId"}
    computed = ("vipPortId",)
    defaults = _ENABLED
    optional_computed = ("vipNetworkId", "vipPortId")

    def __init__(self, cloud: Cloud) -> None:
        self.cloud_defaults = {"loadbalancerProvider": _provider(), "tenantId": PROJECT}
        super().__init__(cloud)

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Allocate the VIP."""
        return allocate_address(planned["vipAddress"], planned["vipSubnetId"], resource_id, inventory)

    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return the VIP's port and network."""
        return {"vipPortId": resource_id, "vipNetworkId": inventory[state["vipSubnetId"]]["uses"][0]}


class Listener(OpenStackResource):
    """A TCP port of a load balancer."""

    schema, kind = package.LISTENER, "listener"
    references = (("loadbalancerId", "port"),)
    replaced_by = frozenset({"loadbalancerId", "protocol", "protocolPort", "region", "tenantId"})
    defaults = _ENABLED
    cloud_defaults = MappingProxyType(
        {"clientAuthentication": "NONE", "connectionLimit": -1, "tenantId": PROJECT, "timeoutMemberConnect": 5000}
    )
    optional_computed = ("defaultPoolId",)

    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return the listener's pool."""
        pools = (key for key, entry in inventory.items() if entry["kind"] == "pool" and resource_id in entry["uses"])
        return {"defaultPoolId": next(pools, "")}


class Pool(OpenStackResource):
    """The servers behind a listener."""

    schema, kind = package.POOL, "pool"
    references = (
        ("listenerId", "listener"),
        ("loadbalancerId", "port"),
    )
    replaced_by = frozenset({"listenerId", "loadbalancerId", "protocol", "region", "tenantId"})
    defaults = _ENABLED

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a method that the cloud's Octavia provider lacks."""
        provider, method = _provider(), planned["lbMethod"]
        if method not in _METHODS.get(provider, (method,)):
            raise ProviderError(f"{provider} provider does not support {method} algorithm")
        return {}


class Monitor(OpenStackResource):
    """A pool's health monitor."""

    schema, kind = package.MONITOR, "monitor"
    references = (("poolId", "pool"),)
    replaced_by = frozenset({"poolId", "region", "tenantId", "type"})
    defaults = _ENABLED
    cloud_defaults = MappingProxyType({"maxRetriesDown": 3, "tenantId": PROJECT})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject a timeout that is longer than the interval between probes."""
        is_too_long = inputs["timeout"] > inputs["delay"]
        return [Failure("timeout", "timeout: must be no longer than delay")] if is_too_long else []


class Member(OpenStackResource):
    """A server in a pool."""

    schema, kind = package.MEMBER, "member"
    references = (
        ("poolId", "pool"),
        ("subnetId", "subnet"),
    )
    replaced_by = frozenset({"address", "poolId", "protocolPort", "region", "subnetId", "tenantId"})
    defaults = _ENABLED
    cloud_defaults = MappingProxyType({"tenantId": PROJECT, "weight": 1})

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import ``POOL/MEMBER``."""
        return await super().import_resource(resource_id.rpartition("/")[2])

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a duplicate member."""
        member = [planned[key] for key in ("poolId", "address", "protocolPort")]
        if any(entry.get("member") == member for other_id, entry in inventory.items() if other_id != resource_id):
            raise ProviderError(f"another member on this pool is already using {planned['address']}")
        return {"member": member}
