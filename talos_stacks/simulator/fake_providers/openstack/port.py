"""Ports, and the security groups on them."""

import ipaddress
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.network import take
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties


class SecGroup(Thing):
    """A security group; its rules go with it."""

    schema, kind = package.SECURITY_GROUP, "security group"
    replaced_by = frozenset({"deleteDefaultRules", "region", "tenantId"})


class SecGroupRule(Thing):
    """A rule of a security group."""

    schema, kind = package.SECURITY_GROUP_RULE, "security group rule"
    needs = (
        ("securityGroupId", "security group"),
        ("remoteGroupId", "security group"),
    )
    lets_go = frozenset({"securityGroupId"})
    replaced_by = frozenset(package.SECURITY_GROUP_RULE.inputs)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse ports without a protocol, a prefix with host bits, and a rule that is there already."""
        prefix = planned.get("remoteIpPrefix")
        if planned.get("portRangeMin") and planned.get("protocol") not in ("tcp", "udp"):
            raise ProviderError("port range is only given with the protocols tcp and udp")
        if prefix and f"IPv{ipaddress.ip_network(prefix).version}" != planned["ethertype"]:
            raise ProviderError(f"conflicting value ethertype {planned['ethertype']} for CIDR {prefix}")
        rule = {name: planned.get(name) for name in sorted(self.schema.inputs)}
        if any(each.get("rule") == rule for other, each in things.items() if other != identity):
            raise ProviderError("security group rule already exists")
        return {"rule": rule}


class Port(Thing):
    """A port with an address of each family of IP at most, which is said: the lab chooses none."""

    schema, kind = package.PORT, "port"
    needs = (
        ("networkId", "network"),
        ("fixedIps.*.subnetId", "subnet"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset({"deviceId", "deviceOwner", "macAddress", "networkId", "region", "tenantId", "valueSpecs"})
    computed = ("macAddress",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse groups where none are wanted, and what is not simulated."""
        found = []
        if inputs.get("noSecurityGroups") and inputs.get("securityGroupIds"):
            found.append(Failure("noSecurityGroups", "noSecurityGroups: conflicts with securityGroupIds"))
        given = [str(each.get("ipAddress", "")) for each in inputs.get("fixedIps") or ()]
        if not given or "" in given or len({":" in address for address in given}) < len(given):
            told = "fixedIps: the lab knows ports with one address of each family, which is given"
            found.append(Failure("fixedIps", told))
        return found

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the addresses."""
        found: dict[str, Any] = {}
        for fact, fixed in zip(("address", "second"), planned["fixedIps"], strict=False):
            if planned["networkId"] not in things[fixed["subnetId"]]["uses"]:
                raise ProviderError(f"subnet {fixed['subnetId']} is not of network {planned['networkId']}")
            found[fact] = take(fixed["ipAddress"], fixed["subnetId"], identity, things)["address"]
        return found

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Give it a hardware address with OpenStack's prefix."""
        return {"macAddress": planned["macAddress"] if isinstance(planned["macAddress"], str) else mac(identity)}


class PortSecGroupAssociate(Thing):
    """More security groups for a port that somebody else made."""

    schema, kind = package.PORT_GROUPS, "groups of a port"
    needs = (
        ("portId", "port"),
        ("securityGroupIds.*", "security group"),
    )
    replaced_by = frozenset({"portId", "region"})


def mac(identity: str) -> str:
    """Return the hardware address of a port."""
    return "fa:16:3e:" + ":".join(identity[at : at + 2] for at in (0, 2, 4))
