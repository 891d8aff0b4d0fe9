"""The compute service (Nova): show and stop servers, and detach their ports."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any, Protocol

from talos_stacks.simulator.machine.http import Response
from talos_stacks.simulator.openstack.networking import Transaction, error_response, forbidden, mark_deleted


class Machine(Protocol):
    """The simulated machine behind a server."""

    @property
    def name(self) -> str:
        """The machine's name in the lab."""

    def describe(self) -> Mapping[str, Any]:
        """Return a description that includes ``stage``."""

    def record(self, event: str, **fields: object) -> None:
        """Write an event to the journal."""


class Compute:
    """Handles compute requests, and tracks the servers that are stopping."""

    def __init__(
        self, servers: Mapping[str, Machine], stop: Callable[[str], Awaitable[object]], change: Transaction
    ) -> None:
        """``servers`` has the machines by server id, and ``stop`` powers off a machine by name."""
        self._servers, self._stop, self._change = servers, stop, change
        self._stopping: dict[str, asyncio.Future[object]] = {}

    def answer(self, method: str, path: str, body: Any) -> Response:
        """Show a server, stop it, or detach its port."""
        server_id, _, action = path.removeprefix("v2.1/servers/").partition("/")
        machine = self._servers.get(server_id)
        if machine is None:
            return error_response(HTTPStatus.NOT_FOUND, "itemNotFound", f"Instance {server_id} could not be found.")
        if (method, action) == ("GET", ""):
            return Response.of({"server": self._describe(server_id, machine)})
        if (method, action, body) == ("POST", "action", {"os-stop": None}):
            return self._stop_server(server_id, machine)
        if method == "DELETE" and action.startswith("os-interface/"):
            return self._detach_port(server_id, machine, action.removeprefix("os-interface/"))
        return forbidden()

    def _describe(self, server_id: str, machine: Machine) -> dict[str, Any]:
        with self._change() as inventory:
            addresses = [
                {"addr": address, "version": 6 if ":" in address else 4, "OS-EXT-IPS:type": "fixed"}
                for port in inventory[server_id]["uses"]
                for address in (inventory[port]["address"], inventory[port].get("second"))
                if address
            ]
        status = "SHUTOFF" if machine.describe()["stage"] == "off" else "ACTIVE"
        return {"id": server_id, "name": machine.name, "status": status, "addresses": {"private": addresses}}

    def _stop_server(self, server_id: str, machine: Machine) -> Response:
        pending = self._stopping.get(server_id)
        if machine.describe()["stage"] == "off" or (pending and not pending.done()):
            message = f"Cannot 'stop' instance {server_id} while it is in this state"
            return error_response(HTTPStatus.CONFLICT, "conflictingRequest", message)
        machine.record("server-stopped", server=server_id)
        self._stopping[server_id] = asyncio.ensure_future(self._stop(machine.name))
        return Response(HTTPStatus.ACCEPTED)

    def _detach_port(self, server_id: str, machine: Machine, port: str) -> Response:
        """Detach a port. One that was created with the server is deleted; any other stays and keeps its address."""
        with self._change() as inventory:
            if port not in inventory[server_id]["uses"]:
                return error_response(HTTPStatus.NOT_FOUND, "itemNotFound", f"No interface with port {port} was found.")
            inventory[server_id]["uses"].remove(port)
            if inventory[port].get("made_with") == server_id:
                mark_deleted(inventory, port)
        machine.record("port-detached", port=port)
        return Response(HTTPStatus.ACCEPTED)
