"""A load balancer: where it listens and leads to is remembered, and the lab's world carries the connections."""

import re
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.network import attach
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties


class LoadBalancer(Thing):
    """A load balancer in a private network."""

    schema, kind = package.BALANCER, "load balancer"
    needs = (
        ("privateNetworks.*.privateNetworkId", "private network"),
        ("privateNetworks.*.ipamIds", "address"),
    )
    replaced_by = frozenset({"assignFlexibleIp", "projectId", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse one that anybody reaches: that is the default."""
        public = inputs.get("assignFlexibleIp", True) or inputs.get("ipIds") or inputs.get("ipId")
        return (
            [Failure("assignFlexibleIp", "assignFlexibleIp: the lab knows private ones; say false")] if public else []
        )

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the address."""
        network, address = (get(planned, "privateNetworks", 0, key) for key in ("privateNetworkId", "ipamIds"))
        return {"address": attach(address, network, identity, things)}


class Backend(Thing):
    """The servers behind a load balancer, and how it knows which of them work."""

    schema, kind = package.BACKEND, "backend"
    needs = (("lbId", "load balancer"),)
    replaced_by = frozenset({"lbId"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse times without a unit."""
        times = [each for each in inputs if each.startswith(("timeout", "healthCheckDelay", "healthCheckTimeout"))]
        wrong = [
            each
            for each in times
            if inputs[each] is not UNKNOWN and not re.fullmatch(r"(\d+(ms|s|m|h))+", inputs[each])
        ]
        return [Failure(each, f"{each}: is no duration, such as 5s") for each in wrong]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember where connections go."""
        return {"servers": planned.get("serverIps") or [], "port": planned["forwardPort"]}


class Frontend(Thing):
    """A port that a load balancer listens at."""

    schema, kind = package.FRONTEND, "frontend"
    needs = (
        ("lbId", "load balancer"),
        ("backendId", "backend"),
    )
    replaced_by = frozenset({"backendId", "lbId"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember the port."""
        return {"port": planned["inboundPort"]}
