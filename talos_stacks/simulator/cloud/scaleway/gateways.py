"""The part of Scaleway's Public Gateway API that manages port forwards (PAT rules)."""

import json
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.journal import Journal, JournalEvent
from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.run import Run

_RULE_FIELDS = {"gateway_id", "protocol", "public_port", "private_ip", "private_port"}


@dataclass(frozen=True)
class Gateway:
    """A public gateway."""

    gateway_id: str
    address: str


class Gateways:
    """The PAT rules of all gateways. Each rule opens a port in the external network."""

    def __init__(self, run: Run, external: ExternalNetwork, journal: Journal) -> None:
        self._inventory_file = run.folder / "scaleway.json"  # written by the fake provider
        self._external, self._journal = external, journal
        self._rules: dict[str, tuple[Gateway, dict[str, Any]]] = {}

    async def answer(self, request: Request) -> Response:
        """Handle a request."""
        url, gateways = urlsplit(request.path), self._list_gateways()
        for rule_id in [key for key, (gateway, _) in self._rules.items() if gateway not in gateways]:
            self._close_port(rule_id)  # a rule is deleted with its gateway
        match request.method, url.path.split("/")[5:]:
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
            case "DELETE", ["pat-rules", rule_id] if rule_id in self._rules:
                self._close_port(rule_id)
                return Response(HTTPStatus.NO_CONTENT)
        return Response.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)

    def _list_gateways(self) -> list[Gateway]:
        inventory = json.loads(self._inventory_file.read_text())["things"] if self._inventory_file.exists() else {}
        return [
            Gateway(gateway_id.rpartition("/")[2], inventory[address]["name"])
            for gateway_id, entry in inventory.items()
            for address in entry["uses"]
            if (entry["kind"], inventory[address]["kind"]) == ("public gateway", "public address")
        ]

    async def _open_port(self, rule: dict[str, Any], gateways: Sequence[Gateway]) -> Response:
        gateway = next((item for item in gateways if item.gateway_id == rule.get("gateway_id")), None)
        if set(rule) != _RULE_FIELDS or rule["protocol"] != "tcp" or gateway is None:
            return Response.of({"message": "invalid argument(s)"}, HTTPStatus.BAD_REQUEST)
        port, address, private_port = (rule[name] for name in ("public_port", "private_ip", "private_port"))
        if any((owner, other["public_port"]) == (gateway, port) for owner, other in self._rules.values()):
            return Response.of({"message": f"public port {port} is already in use"}, HTTPStatus.CONFLICT)
        await self._external.forward(gateway.address, port, address, private_port)
        created = {**rule, "id": str(uuid.uuid4()), "created_at": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        self._rules[created["id"]] = gateway, created
        self._journal.record(JournalEvent.PORT_OPENED, port=port, leads_to=f"{address}:{private_port}")
        return Response.of(created)

    def _close_port(self, rule_id: str) -> None:
        gateway, rule = self._rules.pop(rule_id)
        self._external.close(gateway.address, rule["public_port"])
        self._journal.record(JournalEvent.PORT_SHUT, port=rule["public_port"])


def _listing(name: str, items: Sequence[Mapping[str, Any]]) -> Response:
    return Response.of({name: items, "total_count": len(items)})
