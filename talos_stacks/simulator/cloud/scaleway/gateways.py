"""The part of Scaleway's Public Gateway API that manages port forwards (PAT rules)."""

import json
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.journal import Journal, JournalEvent
from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from talos_stacks.simulator.run import Run
from talos_stacks.topology.node_ranges import mapping

_RULE_FIELDS = {"gateway_id", "protocol", "public_port", "private_ip", "private_port"}
Firewalls = Callable[[str, str, int], bool]
"""Returns whether the machine at an address admits a source to a port. The source "" is the operator's workstation."""


@dataclass(frozen=True)
class Gateway:
    """A public gateway."""

    gateway_id: str
    address: str
    zone: str


def existing_gateways(clusters: Iterable[Mapping[str, Any]]) -> list[Gateway]:
    """Return the gateways of the existing private networks that these topologies name."""
    gateways = []
    for cluster in clusters:
        platform = mapping(cluster.get("platform"))
        gateway = mapping(platform.get("gateway"))
        if platform.get("privateNetwork"):
            gateway_id = gateway.get("id") or platform["privateNetwork"]
            gateways.append(Gateway(str(gateway_id), str(gateway.get("address")), str(platform.get("zone"))))
    return gateways


class _Translation(LoadBalancer):
    """Passes connections to the target of a PAT rule, which sees the client's address.

    That Scaleway's gateway keeps the address is an assumption (docs/explanation/security.md#new-nodes-on-scaleway).
    """

    def __init__(self, gateway: Gateway, rule: Mapping[str, Any], firewalls: Firewalls) -> None:
        super().__init__([rule["private_ip"]], rule["private_port"])
        self._gateway, self._target, self._firewalls = gateway, rule["private_ip"], firewalls

    def admits(self, client: str) -> bool:
        """A client that binds no address has that of its destination, and stands for the operator's workstation."""
        return self._firewalls(self._target, "" if client == self._gateway.address else client, self._port)


class Gateways:
    """The PAT rules of all gateways. Each rule opens a port in the external network."""

    def __init__(
        self,
        run: Run,
        external: ExternalNetwork,
        journal: Journal,
        firewalls: Firewalls,
        existing: Sequence[Gateway] = (),
    ) -> None:
        self._existing = existing
        self._inventory_file = run.folder / "scaleway.json"  # written by the fake provider
        self._external, self._journal = external, journal
        self._firewalls = firewalls
        self._rules: dict[str, tuple[Gateway, dict[str, Any]]] = {}

    async def answer(self, request: Request) -> Response:
        """Handle a request."""
        url, gateways = urlsplit(request.path), self._list_gateways()
        for rule_id in [key for key, (gateway, _) in self._rules.items() if gateway not in gateways]:
            self._close_port(rule_id)  # a rule is deleted with its gateway
        zone, *path = url.path.split("/")[4:]
        gateways = [gateway for gateway in gateways if gateway.zone == zone]
        match request.method, path:
            case "GET", ["ips"]:
                return _listing("ips", [{"address": item.address, "gateway_id": item.gateway_id} for item in gateways])
            case "GET", ["pat-rules"]:
                gateway_ids = parse_qs(url.query).get("gateway_ids", [])
                return _listing(
                    "pat_rules", [rule for _, rule in self._rules.values() if rule["gateway_id"] in gateway_ids]
                )
            case "GET", ["pat-rules", rule_id] if rule_id in self._rules:
                return Response.of(self._rules[rule_id][1])
            case "POST", ["pat-rules"]:
                return await self._open_port(json.loads(request.body), gateways)
            case "PATCH", ["pat-rules", rule_id] if rule_id in self._rules:
                return await self._update_rule(rule_id, json.loads(request.body))
            case "DELETE", ["pat-rules", rule_id] if rule_id in self._rules:
                self._close_port(rule_id)
                return Response(HTTPStatus.NO_CONTENT)
        return Response.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)

    def _list_gateways(self) -> list[Gateway]:
        inventory = json.loads(self._inventory_file.read_text())["things"] if self._inventory_file.exists() else {}
        created = [
            Gateway(gateway_id.rpartition("/")[2], inventory[address]["name"], gateway_id.partition("/")[0])
            for gateway_id, entry in inventory.items()
            for address in entry["uses"]
            if (entry["kind"], inventory[address]["kind"]) == ("public gateway", "public address")
        ]
        addresses = {gateway.address for gateway in created}
        return [*created, *(gateway for gateway in self._existing if gateway.address not in addresses)]

    async def _open_port(self, rule: dict[str, Any], gateways: Sequence[Gateway]) -> Response:
        gateway = next((item for item in gateways if item.gateway_id == rule.get("gateway_id")), None)
        if set(rule) != _RULE_FIELDS or rule["protocol"] != "tcp" or gateway is None:
            return Response.of({"message": "invalid argument(s)"}, HTTPStatus.BAD_REQUEST)
        port = rule["public_port"]
        if any((owner, other["public_port"]) == (gateway, port) for owner, other in self._rules.values()):
            return Response.of({"message": f"public port {port} is already in use"}, HTTPStatus.CONFLICT)
        created = {**rule, "id": str(uuid.uuid4()), "created_at": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        return await self._forward(gateway, created)

    async def _update_rule(self, rule_id: str, changes: dict[str, Any]) -> Response:
        gateway, rule = self._rules[rule_id]
        if set(changes) != {"private_port", "protocol"} or changes["protocol"] != "tcp":
            return Response.of({"message": "the lab only simulates a new private_port"}, HTTPStatus.BAD_REQUEST)
        self._close_port(rule_id)
        return await self._forward(gateway, rule | changes)

    async def _forward(self, gateway: Gateway, rule: dict[str, Any]) -> Response:
        port, target = rule["public_port"], f"{rule['private_ip']}:{rule['private_port']}"
        await self._external.listen(gateway.address, port, _Translation(gateway, rule, self._firewalls))
        self._rules[rule["id"]] = gateway, rule
        self._journal.record(JournalEvent.PORT_OPENED, port=port, leads_to=target)
        return Response.of(rule)

    def _close_port(self, rule_id: str) -> None:
        gateway, rule = self._rules.pop(rule_id)
        self._external.close(gateway.address, rule["public_port"])
        self._journal.record(JournalEvent.PORT_SHUT, port=rule["public_port"])


def _listing(name: str, items: Sequence[Mapping[str, Any]]) -> Response:
    return Response.of({name: items, "total_count": len(items)})
