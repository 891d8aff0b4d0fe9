"""Load balancers. The inventory has their frontends and backends, and the simulator carries the traffic."""

import re
from typing import Any, override

from pulumiverse_scaleway import loadbalancers

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.scaleway.network import attach, private_ips
from talos_stacks.simulator.fake_providers.scaleway.resource import ScalewayResource
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

_DURATIONS = (
    *("healthCheckDelay", "healthCheckTimeout", "healthCheckTransientDelay"),
    *("timeoutConnect", "timeoutQueue", "timeoutServer", "timeoutTunnel"),
)
_MILLISECONDS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000}
_TERM = r"(\d+(?:\.\d+)?)(ms|s|m|h)"


def _go_duration(text: Value) -> str:
    """Return a duration as Go prints it: ``1h`` becomes ``1h0m0s``, and ``0.5s`` becomes ``500ms``."""
    total = round(sum(float(number) * _MILLISECONDS[unit] for number, unit in re.findall(_TERM, text)))
    if 0 < total < 1000:
        return f"{total}ms"
    hours, minutes = divmod(total // 60_000, 60)
    return (f"{hours}h{minutes}m" if hours else f"{minutes}m" if minutes else "") + f"{total % 60_000 / 1000:g}s"


class LoadBalancer(ScalewayResource):
    """A load balancer in a private network."""

    schema, kind = resource_schema(loadbalancers.LoadBalancer), "load balancer"
    references = (("privateNetworks.*.privateNetworkId", "private network"), ("privateNetworks.*.ipamIds", "address"))
    replaced_by = frozenset({"assignFlexibleIp", "projectId", "zone"})
    defaults = frozendict({"sslCompatibilityLevel": "ssl_compatibility_level_intermediate"})
    optional_computed = tuple(f"privateNetworks.{name}" for name in ("dhcpConfig", "status", "zone"))
    unreadable = frozenset({"assignFlexibleIp"})
    not_imported = ("privateNetworks",)

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject a public load balancer, which is the provider's default."""
        public = inputs.get("assignFlexibleIp", True) or inputs.get("ipIds") or inputs.get("ipId")
        reason = "assignFlexibleIp: the lab only simulates private load balancers; set it to false"
        return [Failure("assignFlexibleIp", reason)] if public else []

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Overlook another address in the same network (``lbPrivateNetworkSetHash`` in the real provider)."""
        planned = await super().plan(state, inputs)
        old, new = (get(values, "privateNetworks", 0, "privateNetworkId") for values in (state, planned))
        return planned | {"privateNetworks": state["privateNetworks"]} if state and old == new else planned

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        network, address = (get(planned, "privateNetworks", 0, key) for key in ("privateNetworkId", "ipamIds"))
        return {"address": attach(address, network, resource_id, inventory)}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        network = planned["privateNetworks"][0] | {"dhcpConfig": True, "status": "ready", "zone": planned["zone"]}
        addresses = private_ips([network["ipamIds"]], inventory)
        return {"privateNetworks": [network], "privateIps": addresses, "region": planned["zone"].rpartition("-")[0]}


class Backend(ScalewayResource):
    """The servers behind a load balancer, with their health check."""

    schema, kind = resource_schema(loadbalancers.Backend), "backend"
    references = (("lbId", "load balancer"),)
    replaced_by = frozenset({"lbId"})
    defaults = frozendict(
        {
            "forwardPortAlgorithm": "roundrobin",
            "healthCheckDelay": "60s",
            "healthCheckMaxRetries": 2,
            "healthCheckTimeout": "30s",
            "healthCheckTransientDelay": "0.5s",
            "maxRetries": 3,
            "onMarkedDownAction": "none",
            "proxyProtocol": "none",
            "stickySessions": "none",
            "timeoutConnect": "5s",
            "timeoutQueue": "0s",
            "timeoutServer": "5m",
            "timeoutTunnel": "15m",
        }
    )
    optional_computed = ("healthCheckPort",)
    spellings = frozendict(dict.fromkeys(_DURATIONS, _go_duration))

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        known = (key for key in _DURATIONS if inputs[key] is not UNKNOWN)
        invalid = [key for key in known if not re.fullmatch(f"({_TERM})+", inputs[key])]
        return [Failure(key, f"{key}: expected a duration such as 5s") for key in invalid]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"servers": planned.get("serverIps") or [], "port": planned["forwardPort"]}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        return {"healthCheckPort": planned.get("healthCheckPort") or planned["forwardPort"]}


class Frontend(ScalewayResource):
    """A TCP port of a load balancer."""

    schema, kind = resource_schema(loadbalancers.Frontend), "frontend"
    references = (("lbId", "load balancer"), ("backendId", "backend"))
    replaced_by = frozenset({"backendId", "lbId"})
    spellings = frozendict({"timeoutClient": _go_duration})

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"port": planned["inboundPort"]}
