"""Neutron's floating IPs and their port forwards, which lead from the external network into the lab.

The rules are those of neutron/services/portforwarding/pf_plugin.py.
"""

import json
import uuid
from collections import Counter
from collections.abc import Callable, Mapping
from http import HTTPStatus
from ipaddress import IPv4Address
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from talos_stacks.simulator.cloud.openstack.security_groups import is_admitted
from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.journal import Journal, JournalEvent
from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from talos_stacks.simulator.networking.workstation import ANY_CLIENT, workstation_address
from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.topology.node_ranges import mapping

PATH = "/network/v2.0/floatingips"
_FIELDS = {"protocol", "external_port", "internal_ip_address", "internal_port", "internal_port_id"}


class _Translation(LoadBalancer):
    """Passes connections to the address of a Neutron port, if its security groups admit them."""

    def __init__(self, address: str, number: int, find_port: Callable[[], str], floating_ips: "FloatingIps") -> None:
        super().__init__((), number)
        self._address = address
        self._find_port = find_port
        self._floating_ips = floating_ips

    def admits(self, client: str) -> bool:
        """A client that binds no address has that of its destination, and stands for the operator's workstation."""
        source = self._floating_ips.workstation if client in ("", self._address) else IPv4Address(client)
        return is_admitted(self._floating_ips.inventory(), self._find_port(), self._port, source)

    def backends(self) -> list[tuple[str, int]]:
        """Return the port's address."""
        port = self._floating_ips.inventory().get(self._find_port())
        return [(port["address"], self._port)] if port else []


class FloatingIps:
    """The floating IPs that the stack file names. The ID of each is its address."""

    def __init__(
        self,
        read_stack: Callable[[], StackFile],
        inventory: Callable[[], Inventory],
        external: ExternalNetwork,
        journal: Journal,
    ) -> None:
        self.inventory = inventory
        self.workstation = ANY_CLIENT
        """The public address of the commands that run in the external network."""
        self._read_stack = read_stack
        self._external = external
        self._journal = journal
        self._addresses: set[str] = set()
        self._endpoints: set[tuple[str, int]] = set()
        self._rules: dict[str, tuple[str, dict[str, Any]]] = {}

    async def answer(self, request: Request) -> Response:
        """Handle a request below ``PATH``."""
        url = urlsplit(request.path)
        inventory = self.inventory()
        self._delete_rules_without_port(inventory)
        match request.method, url.path.removeprefix(PATH).split("/")[1:]:
            case "GET", []:
                await self._follow_stack_file()
                found = self._addresses & {dict(parse_qsl(url.query)).get("floating_ip_address")}
                return Response.of({"floatingips": [{"id": it, "port_id": self._port_of(it) or None} for it in found]})
            case "GET", [address, "port_forwardings"] if address in self._addresses:
                return Response.of({"port_forwardings": self._rules_of(address)})
            case "POST", [address, "port_forwardings"] if address in self._addresses:
                return await self._create(address, json.loads(request.body)["port_forwarding"], inventory)
            case "DELETE", [_, "port_forwardings", rule_id] if rule_id in self._rules:
                self._delete(rule_id)
                return Response(HTTPStatus.NO_CONTENT)
        return _error(HTTPStatus.NOT_FOUND, "The resource could not be found.")

    def _delete_rules_without_port(self, inventory: Inventory) -> None:
        """Neutron deletes a forward with its port, and unties the floating IP from the router with the last one.

        If the last deletions overlap, none of them may see that it is the last, and the router cannot be deleted.
        """
        deleted = Counter[str]()
        for rule_id, (address, rule) in list(self._rules.items()):
            if rule["internal_port_id"] not in inventory:
                deleted[address] += 1
                self._delete(rule_id)
        for address, count in deleted.items():
            if count > 1 and not self._rules_of(address):
                self._journal.violation("a floating IP that may stay tied to its router", address=address)

    async def _follow_stack_file(self) -> None:
        stack = self._read_stack()
        self.workstation = workstation_address(stack)
        floating = stack.location.get("floatingAddress")
        self._addresses.update(filter(None, (floating, mapping(stack.location.get("gateway")).get("address"))))
        if floating and (floating, stack.endpoint_port) not in self._endpoints:
            self._endpoints.add((floating, stack.endpoint_port))
            translation = _Translation(floating, stack.endpoint_port, lambda: self._port_of(floating), self)
            await self._external.listen(floating, stack.endpoint_port, translation)

    def _rules_of(self, address: str) -> list[dict[str, Any]]:
        return [rule for owner, rule in self._rules.values() if owner == address]

    def _port_of(self, address: str) -> str:
        """Return the ID of the port that a floating IP is attached to, or ""."""
        associations = dependents(self.inventory(), address, "association")
        return str(associations[0]["state"]["portId"]) if associations else ""

    async def _create(self, address: str, rule: dict[str, Any], inventory: Inventory) -> Response:
        if rejection := self._rejection(address, rule, inventory):
            return rejection
        created = {**rule, "id": str(uuid.uuid4())}
        self._rules[created["id"]] = address, created
        translation = _Translation(address, rule["internal_port"], lambda: rule["internal_port_id"], self)
        await self._external.listen(address, rule["external_port"], translation)
        target = f"{rule['internal_ip_address']}:{rule['internal_port']}"
        self._journal.record(JournalEvent.PORT_OPENED, port=rule["external_port"], leads_to=target)
        return Response.of({"port_forwarding": created}, HTTPStatus.CREATED)

    def _rejection(self, address: str, rule: Mapping[str, Any], inventory: Inventory) -> Response | None:
        if set(rule) != _FIELDS or rule["protocol"] != "tcp":
            return _error(HTTPStatus.BAD_REQUEST, "The lab forwards only single TCP ports.")
        port = inventory.get(rule["internal_port_id"], {})
        if port.get("kind") != "port":
            return _error(HTTPStatus.NOT_FOUND, f"Port {rule['internal_port_id']} could not be found.")
        if self._port_of(address) or dependents(inventory, rule["internal_port_id"], "association"):
            return _error(HTTPStatus.CONFLICT, "The floating IP or the port is already associated.")
        if port["address"] != rule["internal_ip_address"]:
            return _error(HTTPStatus.BAD_REQUEST, f"The port does not have the address {rule['internal_ip_address']}.")
        subnet = next(used for used in port["uses"] if inventory[used]["kind"] == "subnet")
        if not inventory[subnet].get("routed") and not dependents(inventory, subnet, "router interface"):
            return _error(HTTPStatus.BAD_REQUEST, f"The external network is not reachable from subnet {subnet}.")
        if any(other["external_port"] == rule["external_port"] for other in self._rules_of(address)):
            return _error(HTTPStatus.BAD_REQUEST, "A port forwarding entry with this external port already exists.")
        for _, other in self._rules.values():  # of any floating IP
            if all(other[key] == rule[key] for key in _FIELDS - {"external_port"}):
                return _error(HTTPStatus.BAD_REQUEST, "A port forwarding entry with this target already exists.")
        return None

    def _delete(self, rule_id: str) -> None:
        address, rule = self._rules.pop(rule_id)
        self._external.close(address, rule["external_port"])
        self._journal.record(JournalEvent.PORT_SHUT, port=rule["external_port"])


def _error(status: HTTPStatus, message: str) -> Response:
    return Response.of({"NeutronError": {"type": status.phrase, "message": message, "detail": ""}}, status)
