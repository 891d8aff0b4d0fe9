"""The network (Neutron) and load balancer (Octavia) services: a server's ports and pool memberships."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.machine.http import Response

Transaction = Callable[[], AbstractContextManager[Inventory]]
"""Opens a transaction on the cloud's inventory."""


Service = Callable[[str, str, Any], Response]
"""Handles a method, a path and a body. The path starts with the API version and may have a query."""


def error_response(status: HTTPStatus, kind: str, message: str) -> Response:
    """Return an error in the format that most OpenStack services use."""
    return Response.of({kind: {"code": int(status), "message": message}}, status)


def forbidden() -> Response:
    """Reject a request that the program should never send."""
    return error_response(HTTPStatus.FORBIDDEN, "forbidden", "Policy doesn't allow this to be performed.")


def handle_network(change: Transaction, method: str, path: str, _: Any) -> Response:
    """List ports by id or address, or delete a port, even an attached one."""
    url = urlsplit(path)
    with change() as inventory:
        if (method, url.path) == ("GET", "v2.0/ports"):
            filters = set(parse_qsl(url.query))
            ports = [
                key
                for key, entry in inventory.items()
                if entry["kind"] == "port" and filters <= _matching_filters(key, entry)
            ]
            return Response.of(
                {"ports": [{"id": port, "device_id": _attached_server(port, inventory)} for port in ports]}
            )
        return _delete(method, url.path.removeprefix("v2.0/ports/"), "port", inventory)


def handle_load_balancer(change: Transaction, method: str, path: str, _: Any) -> Response:
    """List a pool's members by address, or remove a member."""
    url = urlsplit(path)
    pool, _, member = url.path.removeprefix("v2.0/lbaas/pools/").partition("/members")
    with change() as inventory:
        if (method, member) == ("GET", ""):
            address = dict(parse_qsl(url.query))["address"]
            members = [
                resource_id
                for resource_id, entry in inventory.items()
                if entry["kind"] == "member" and entry["member"][:2] == [pool, address]
            ]
            return Response.of({"members": [{"id": resource_id, "address": address} for resource_id in members]})
        return _delete(method, member.removeprefix("/"), "member", inventory)


def mark_deleted(inventory: Inventory, resource_id: str) -> None:
    """Leave a tombstone for a resource. Without one, a resource that the stack file names would reappear."""
    inventory[resource_id] = {"kind": "nothing", "name": resource_id, "uses": []}
    for entry in inventory.values():
        entry["uses"] = [used for used in entry["uses"] if used != resource_id]


def _delete(method: str, resource_id: str, kind: str, inventory: Inventory) -> Response:
    if method != "DELETE" or inventory.get(resource_id, {}).get("kind") != kind:
        return forbidden()
    mark_deleted(inventory, resource_id)
    return Response(HTTPStatus.NO_CONTENT)


def _matching_filters(resource_id: str, port: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Return the query filters that match a port."""
    subnets = {("fixed_ips", f"subnet_id={used}") for used in port["uses"]}
    return {("id", resource_id), ("fixed_ips", f"ip_address={port['address']}"), *subnets}


def _attached_server(port: str, inventory: Inventory) -> str:
    servers = (key for key, entry in inventory.items() if entry["kind"] == "server" and port in entry["uses"])
    return next(servers, "")
