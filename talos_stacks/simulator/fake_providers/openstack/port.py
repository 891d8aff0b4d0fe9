"""Neutron ports and security groups."""

import ipaddress
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.network import allocate_address
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties


class SecGroup(CloudResource):
    """A security group. Its rules do not block its deletion."""

    schema, kind = package.SECURITY_GROUP, "security group"
    replaced_by = frozenset({"deleteDefaultRules", "region", "tenantId"})


class SecGroupRule(CloudResource):
    """A rule of a security group."""

    schema, kind = package.SECURITY_GROUP_RULE, "security group rule"
    references = (
        ("securityGroupId", "security group"),
        ("remoteGroupId", "security group"),
    )
    weak_references = frozenset({"securityGroupId"})
    replaced_by = frozenset(package.SECURITY_GROUP_RULE.inputs)

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a port range without TCP or UDP, a prefix of the wrong IP family, and a duplicate rule."""
        prefix = planned.get("remoteIpPrefix")
        if planned.get("portRangeMin") and planned.get("protocol") not in ("tcp", "udp"):
            raise ProviderError("port range is only given with the protocols tcp and udp")
        if prefix and f"IPv{ipaddress.ip_network(prefix).version}" != planned["ethertype"]:
            raise ProviderError(f"conflicting value ethertype {planned['ethertype']} for CIDR {prefix}")
        rule = {name: planned.get(name) for name in sorted(self.schema.inputs)}
        if any(entry.get("rule") == rule for other_id, entry in inventory.items() if other_id != resource_id):
            raise ProviderError("security group rule already exists")
        return {"rule": rule}


class Port(CloudResource):
    """A port with at most one explicit address per IP family. The lab does not assign addresses."""

    schema, kind = package.PORT, "port"
    references = (
        ("networkId", "network"),
        ("fixedIps.*.subnetId", "subnet"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset({"deviceId", "deviceOwner", "macAddress", "networkId", "region", "tenantId", "valueSpecs"})
    computed = ("macAddress",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject conflicting security group settings, and addresses that are not simulated."""
        failures = []
        if inputs.get("noSecurityGroups") and inputs.get("securityGroupIds"):
            failures.append(Failure("noSecurityGroups", "noSecurityGroups: conflicts with securityGroupIds"))
        addresses = [str(item.get("ipAddress", "")) for item in inputs.get("fixedIps") or ()]
        if not addresses or "" in addresses or len({":" in address for address in addresses}) < len(addresses):
            reason = "fixedIps: the lab only simulates ports with one explicit address per IP family"
            failures.append(Failure("fixedIps", reason))
        return failures

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Allocate the addresses."""
        _check_port_security(planned, inventory[planned["networkId"]])
        attributes: dict[str, Any] = {}
        for attribute, fixed in zip(("address", "second"), planned["fixedIps"], strict=False):
            if planned["networkId"] not in inventory[fixed["subnetId"]]["uses"]:
                raise ProviderError(f"subnet {fixed['subnetId']} is not of network {planned['networkId']}")
            attributes[attribute] = allocate_address(fixed["ipAddress"], fixed["subnetId"], resource_id, inventory)[
                "address"
            ]
        return attributes

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Assign a MAC address with OpenStack's prefix."""
        return {"macAddress": planned["macAddress"] if isinstance(planned["macAddress"], str) else mac(resource_id)}


class PortSecGroupAssociate(CloudResource):
    """Additional security groups for a preexisting port."""

    schema, kind = package.PORT_GROUPS, "groups of a port"
    references = (
        ("portId", "port"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset({"portId", "region"})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a port without port security."""
        _check_port_security(planned, network_of(planned["portId"], inventory))
        return {}


def network_of(port: str, inventory: Inventory) -> dict[str, Any]:
    """Return a port's network."""
    subnet = next(inventory[used] for used in inventory[port]["uses"] if inventory[used]["kind"] == "subnet")
    return inventory[subnet["uses"][0]]


def _check_port_security(port: Properties, network: dict[str, Any]) -> None:
    """Reject security groups and address pairs without port security, as Neutron's ML2 plugin does."""
    if network.get("port_security", True):
        return
    if port.get("securityGroupIds"):
        raise ProviderError(
            "Port security must be enabled and port must have an IP address in order to use security groups."
        )
    if port.get("allowedAddressPairs"):
        raise ProviderError("Port Security must be enabled in order to have allowed address pairs on a port.")


def mac(resource_id: str) -> str:
    """Return a port's MAC address."""
    return "fa:16:3e:" + ":".join(resource_id[index : index + 2] for index in (0, 2, 4))
