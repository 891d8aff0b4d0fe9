"""The network (Neutron) and load balancer (Octavia) services: a server's ports and pool memberships."""

import uuid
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


def handle_network(change: Transaction, method: str, path: str, _: Any) -> Response:
    """List subnets by name, list ports by id or address, show a security group, or delete a port."""
    url = urlsplit(path)
    with change() as inventory:
        if (method, url.path) == ("GET", "v2.0/subnets"):
            return _list_subnets(inventory, dict(parse_qsl(url.query))["name"])
        if (method, url.path) == ("GET", "v2.0/ports"):
            filters = set(parse_qsl(url.query))
            ports = [
                key
                for key, entry in inventory.items()
                if entry["kind"] == "port" and filters <= _matching_filters(key, entry)
            ]
            return Response.of({"ports": [_describe_port(port, inventory) for port in ports]})
        if method == "GET" and url.path.startswith("v2.0/security-groups/"):
            return _show_security_group(inventory, url.path.rpartition("/")[2])
        port = url.path.removeprefix("v2.0/ports/")
        # The default policy keeps a member from deleting a server's port (recording delete-port-made-by-nova).
        if method != "DELETE" or inventory.get(port, {}).get("kind") != "port" or _attached_server(port, inventory):
            error = {"type": "PolicyNotAuthorized", "message": "rule:delete_port is disallowed by policy", "detail": ""}
            return Response.of({"NeutronError": error}, HTTPStatus.FORBIDDEN)
        mark_deleted(inventory, port)
        return Response(HTTPStatus.NO_CONTENT)


def handle_load_balancer(change: Transaction, method: str, path: str, body: Any) -> Response:
    """List a pool's members by address, or add or remove a member."""
    url = urlsplit(path)
    pool, _, member = url.path.removeprefix("v2.0/lbaas/pools/").partition("/members")
    with change() as inventory:
        if inventory.get(pool, {}).get("kind") != "pool":
            error = {"code": 404, "title": "Bad Request", "description": f"Pool {pool} not found."}
            return Response.of(error, HTTPStatus.NOT_FOUND)
        if (method, member) == ("GET", ""):
            return _list_members(inventory, pool, dict(parse_qsl(url.query))["address"])
        if (method, member) == ("POST", ""):
            return _add_member(inventory, pool, body["member"])
        entry = inventory.get(member.removeprefix("/"), {})
        if method != "DELETE" or entry.get("kind") != "member":
            return _octavia_error(HTTPStatus.FORBIDDEN, "Policy does not allow this request to be performed.")
        if "pending_lists" in entry:
            return _octavia_error(HTTPStatus.CONFLICT, f"Pool {pool} is immutable and cannot be updated.")
        entry["pending_lists"] = 1
        return Response(HTTPStatus.NO_CONTENT)


def mark_deleted(inventory: Inventory, resource_id: str) -> None:
    """Leave a tombstone for a resource. Without one, a resource that the stack file names would reappear."""
    inventory[resource_id] = {"kind": "nothing", "name": resource_id, "uses": []}
    for entry in inventory.values():
        entry["uses"] = [used for used in entry["uses"] if used != resource_id]


def _show_security_group(inventory: Inventory, group: str) -> Response:
    """Show a group that existed before the stack. The lab does not know its real rules."""
    if inventory.get(group, {}).get("kind") != "security group":
        error = {"type": "SecurityGroupNotFound", "message": f"Security group {group} does not exist", "detail": ""}
        return Response.of({"NeutronError": error}, HTTPStatus.NOT_FOUND)
    return Response.of({"security_group": {"id": group, "security_group_rules": []}})


def _list_subnets(inventory: Inventory, name: str) -> Response:
    named = {key: entry for key, entry in inventory.items() if entry["kind"] == "subnet" and entry.get("name") == name}
    return Response.of({"subnets": [{"id": key, "name": name, "cidr": entry["cidr"]} for key, entry in named.items()]})


def _list_members(inventory: Inventory, pool: str, address: str) -> Response:
    """List the members with an address. Deletion is asynchronous, so one more list has it (recording leave-pool)."""
    members = []
    for resource_id, entry in list(inventory.items()):
        if entry["kind"] != "member" or entry["member"][:2] != [pool, address]:
            continue
        if entry.get("pending_lists") == 0:
            mark_deleted(inventory, resource_id)
            continue
        status = "ACTIVE"
        if "pending_lists" in entry:
            entry["pending_lists"] -= 1
            status = "PENDING_DELETE"
        fields = {"id": resource_id, "address": address, "protocol_port": entry["member"][2]}
        members.append({**entry.get("settings", {}), **fields, "provisioning_status": status})
    return Response.of({"members": members})


def _add_member(inventory: Inventory, pool: str, settings: Mapping[str, Any]) -> Response:
    """Add a member, unless the pool has its address and port (Octavia's ``DuplicateMemberEntry``)."""
    key = [pool, settings["address"], settings["protocol_port"]]
    if any(entry.get("member") == key for entry in inventory.values()):
        return _octavia_error(HTTPStatus.CONFLICT, "The pool has a member with this address and port.")
    member_id = str(uuid.uuid4())
    name = settings.get("name", "")
    inventory[member_id] = {"kind": "member", "name": name, "uses": [pool], "member": key, "settings": dict(settings)}
    member = {**settings, "id": member_id, "provisioning_status": "PENDING_CREATE"}
    return Response.of({"member": member}, HTTPStatus.CREATED)


def _octavia_error(status: HTTPStatus, message: str) -> Response:
    return Response.of({"faultcode": "Client", "faultstring": message, "debuginfo": None}, status)


def _describe_port(port: str, inventory: Inventory) -> dict[str, Any]:
    addresses = [inventory[port][key] for key in ("address", "second") if key in inventory[port]]
    fixed_ips = [{"ip_address": address} for address in addresses]
    return {"id": port, "device_id": _attached_server(port, inventory), "fixed_ips": fixed_ips}


def _matching_filters(resource_id: str, port: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Return the query filters that match a port."""
    subnets = {("fixed_ips", f"subnet_id={used}") for used in port["uses"]}
    return {("id", resource_id), ("fixed_ips", f"ip_address={port['address']}"), *subnets}


def _attached_server(port: str, inventory: Inventory) -> str:
    servers = (key for key, entry in inventory.items() if entry["kind"] == "server" and port in entry["uses"])
    return next(servers, "")
