"""Neutron ports and security groups."""

import ipaddress
from typing import Any, override

from pulumi_openstack import networking

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependent_ids, dependents
from talos_stacks.simulator.fake_providers.openstack.network import allocate_address
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT, OpenStackResource
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import Properties


class SecGroup(OpenStackResource):
    """A security group. Its rules do not block its deletion."""

    schema, kind = resource_schema(networking.SecGroup), "security group"
    replaced_by = frozenset({"deleteDefaultRules", "region", "tenantId"})
    cloud_defaults = frozendict({"stateful": True, "tenantId": PROJECT})


class SecGroupRule(OpenStackResource):
    schema, kind = resource_schema(networking.SecGroupRule), "security group rule"
    references = (("securityGroupId", "security group"), ("remoteGroupId", "security group"))
    weak_references = frozenset({"securityGroupId"})
    replaced_by = frozenset(schema.inputs)

    @override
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


class Port(OpenStackResource):
    """A port with at most one explicit address per IP family. The lab does not assign addresses."""

    schema, kind = resource_schema(networking.Port), "port"
    references = (("networkId", "network"), ("fixedIps.*.subnetId", "subnet"), ("securityGroupIds.*", "security group"))
    replaced_by = frozenset({"deviceId", "deviceOwner", "macAddress", "networkId", "region", "tenantId", "valueSpecs"})
    computed = ("macAddress",)
    cloud_defaults = frozendict({"adminStateUp": True, "binding": {"vnicType": "normal"}, "tenantId": PROJECT})
    defaults = frozendict({"binding.vnicType": "normal"})
    unread = ("fixedIps", "noSecurityGroups", "securityGroupIds")
    optional_computed = ("deviceId", "deviceOwner", "macAddress", "portSecurityEnabled")

    @override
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

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        _check_port_security(planned, inventory[planned["networkId"]])
        attributes: dict[str, Any] = {}
        for attribute, fixed in zip(("address", "second"), planned["fixedIps"], strict=False):
            if planned["networkId"] not in inventory[fixed["subnetId"]]["uses"]:
                raise ProviderError(f"subnet {fixed['subnetId']} is not of network {planned['networkId']}")
            allocate_address(fixed["ipAddress"], fixed["subnetId"], resource_id, inventory)
            attributes[attribute] = fixed["ipAddress"]
        return attributes

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        is_secured = inventory[network_of(resource_id, inventory)].get("port_security", True)
        return {**describe_port(resource_id, inventory), "portSecurityEnabled": is_secured}


class PortSecGroupAssociate(OpenStackResource):
    """Additional security groups for a preexisting port."""

    schema, kind = resource_schema(networking.PortSecGroupAssociate), "groups of a port"
    references = (("portId", "port"), ("securityGroupIds.*", "security group"))
    replaced_by = frozenset({"portId", "region"})
    cloud_defaults = frozendict()
    unread = ("securityGroupIds",)

    @override
    def new_id(self, planned: Properties) -> str:
        """Return the key in the inventory. Pulumi gets the port's ID, which is the port's own key there."""
        return f"{planned['portId']}/groups"

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        return planned["portId"], (await super().create(planned, inputs))[1]

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        return await super().read(self.new_id(state), state)

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Return the port's groups, none of which counts as added."""
        return resource_id, (await super().import_resource(self.new_id({"portId": resource_id})))[1]

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        return await super().update(self.new_id(state), state, planned, inputs)

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        """Remove the added groups, also those that the port had before."""
        with self._cloud.transaction() as inventory:
            if port := inventory.get(state["portId"]):
                port["uses"] = [used for used in port["uses"] if used not in (state.get("securityGroupIds") or ())]
        await super().delete(self.new_id(state), state)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"allSecurityGroupIds": groups_of(state["portId"], inventory)}

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        _check_port_security(planned, inventory[network_of(planned["portId"], inventory)])
        return {}


def describe_port(port: str, inventory: Inventory) -> Properties:
    """Return the attributes that a port's resource and the function ``getPort`` have in common."""
    server = attached_server(port, inventory)
    zone = get(inventory, server, "state", "availabilityZone", default="nova")
    return {
        "allFixedIps": [inventory[port][key] for key in ("address", "second") if key in inventory[port]],
        "allSecurityGroupIds": groups_of(port, inventory),
        "deviceId": server,
        "deviceOwner": server and f"compute:{zone}",
        "macAddress": get(inventory, port, "state", "macAddress", default=mac(port)),
        "name": inventory[port]["name"],
        "networkId": network_of(port, inventory),
    }


def attached_server(port: str, inventory: Inventory) -> str:
    return next(iter(dependent_ids(inventory, port, "server")), "")


def groups_of(port: str, inventory: Inventory) -> list[str]:
    entries = (inventory[port], *dependents(inventory, port, PortSecGroupAssociate.kind))
    used = dict.fromkeys(key for entry in entries for key in entry["uses"])
    return [key for key in used if get(inventory, key, "kind") == SecGroup.kind]


def network_of(port: str, inventory: Inventory) -> str:
    subnet = next(inventory[used] for used in inventory[port]["uses"] if inventory[used]["kind"] == "subnet")
    return str(subnet["uses"][0])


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
    return "fa:16:3e:" + ":".join(resource_id[index : index + 2] for index in (0, 2, 4))
