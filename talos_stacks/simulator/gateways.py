"""The ports of public gateways, as Scaleway's API opens and shuts them."""

import json
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qs, urlsplit

from talos_stacks.simulator.external_network import Outside
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.http import Answer, Request
from talos_stacks.simulator.run import Run

_RULE = {"gateway_id", "protocol", "public_port", "private_ip", "private_port"}


@dataclass(frozen=True)
class Gateway:
    """A public gateway."""

    identity: str
    address: str


class Gateways:
    """Owns the rules of all gateways, each with an open port in the world outside."""

    def __init__(self, run: Run, outside: Outside, journal: Journal) -> None:
        """Know what the plugin's stand-in has made, which is in a file."""
        self._made, self._outside, self._journal = run.folder / "scaleway.json", outside, journal
        self._rules: dict[str, tuple[Gateway, dict[str, Any]]] = {}

    async def answer(self, request: Request) -> Answer:
        """Answer one call."""
        url, gateways = urlsplit(request.path), self._there()
        for identity in [each for each, (gateway, _) in self._rules.items() if gateway not in gateways]:
            self._shut(identity)  # deleted with its gateway
        match request.method, url.path.split("/")[5:]:
            case "GET", ["ips"]:
                return _listed("ips", [{"address": each.address, "gateway_id": each.identity} for each in gateways])
            case "GET", ["pat-rules"]:
                wanted = parse_qs(url.query).get("gateway_ids", [])
                return _listed("pat_rules", [rule for _, rule in self._rules.values() if rule["gateway_id"] in wanted])
            case "POST", ["pat-rules"]:
                return await self._open(json.loads(request.body), gateways)
            case "DELETE", ["pat-rules", identity] if identity in self._rules:
                self._shut(identity)
                return Answer(HTTPStatus.NO_CONTENT)
        return Answer.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)

    def _there(self) -> list[Gateway]:
        things = json.loads(self._made.read_text())["things"] if self._made.exists() else {}
        return [
            Gateway(identity.rpartition("/")[2], things[address]["name"])
            for identity, thing in things.items()
            for address in thing["uses"]
            if (thing["kind"], things[address]["kind"]) == ("public gateway", "public address")
        ]

    async def _open(self, rule: dict[str, Any], gateways: Sequence[Gateway]) -> Answer:
        gateway = next((each for each in gateways if each.identity == rule.get("gateway_id")), None)
        if set(rule) != _RULE or rule["protocol"] != "tcp" or gateway is None:
            return Answer.of({"message": "invalid argument(s)"}, HTTPStatus.BAD_REQUEST)
        port, address, behind = (rule[name] for name in ("public_port", "private_ip", "private_port"))
        if any((known, each["public_port"]) == (gateway, port) for known, each in self._rules.values()):
            return Answer.of({"message": f"public port {port} is already in use"}, HTTPStatus.CONFLICT)
        await self._outside.lead(gateway.address, port, address, behind)
        made = {**rule, "id": str(uuid.uuid4()), "created_at": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}
        self._rules[made["id"]] = gateway, made
        self._journal.record("port-opened", port=port, leads_to=f"{address}:{behind}")
        return Answer.of(made)

    def _shut(self, identity: str) -> None:
        gateway, rule = self._rules.pop(identity)
        self._outside.shut(gateway.address, rule["public_port"])
        self._journal.record("port-shut", port=rule["public_port"])


def _listed(name: str, found: Sequence[Mapping[str, Any]]) -> Answer:
    return Answer.of({name: found, "total_count": len(found)})
