"""Load balancers. The inventory has their frontends and backends, and the simulator carries the traffic."""

import re
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.network import attach
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties


class LoadBalancer(CloudResource):
    """A load balancer in a private network."""

    schema, kind = package.BALANCER, "load balancer"
    references = (
        ("privateNetworks.*.privateNetworkId", "private network"),
        ("privateNetworks.*.ipamIds", "address"),
    )
    replaced_by = frozenset({"assignFlexibleIp", "projectId", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject a public load balancer, which is the provider's default."""
        public = inputs.get("assignFlexibleIp", True) or inputs.get("ipIds") or inputs.get("ipId")
        reason = "assignFlexibleIp: the lab only simulates private load balancers; set it to false"
        return [Failure("assignFlexibleIp", reason)] if public else []

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the reserved address."""
        network, address = (get(planned, "privateNetworks", 0, key) for key in ("privateNetworkId", "ipamIds"))
        return {"address": attach(address, network, resource_id, inventory)}


class Backend(CloudResource):
    """The servers behind a load balancer, with their health check."""

    schema, kind = package.BACKEND, "backend"
    references = (("lbId", "load balancer"),)
    replaced_by = frozenset({"lbId"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject durations without a unit."""
        durations = [key for key in inputs if key.startswith(("timeout", "healthCheckDelay", "healthCheckTimeout"))]
        invalid = [
            key
            for key in durations
            if inputs[key] is not UNKNOWN and not re.fullmatch(r"(\d+(ms|s|m|h))+", inputs[key])
        ]
        return [Failure(key, f"{key}: expected a duration such as 5s") for key in invalid]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the servers and their port."""
        return {"servers": planned.get("serverIps") or [], "port": planned["forwardPort"]}


class Frontend(CloudResource):
    """A TCP port of a load balancer."""

    schema, kind = package.FRONTEND, "frontend"
    references = (
        ("lbId", "load balancer"),
        ("backendId", "backend"),
    )
    replaced_by = frozenset({"backendId", "lbId"})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the port."""
        return {"port": planned["inboundPort"]}
