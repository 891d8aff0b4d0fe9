"""The compute service: servers are shown and stopped, and lose their ports."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any, Protocol

from talos_stacks.simulator.machine.http import Answer
from talos_stacks.simulator.openstack.places import Change, end, forbidden, refusal


class Machine(Protocol):
    """What a server is."""

    @property
    def name(self) -> str:
        """Return what the lab calls it."""

    def describe(self) -> Mapping[str, Any]:
        """Return its ``stage``."""

    def record(self, event: str, **fields: object) -> None:
        """Write to the journal."""


class Compute:
    """Owns what is being stopped."""

    def __init__(
        self, servers: Mapping[str, Machine], stop: Callable[[str], Awaitable[object]], change: Change
    ) -> None:
        """``servers`` are the machines by the ids of their servers; ``stop`` switches a machine off by its name."""
        self._servers, self._stop, self._change = servers, stop, change
        self._stopping: dict[str, asyncio.Future[object]] = {}

    def answer(self, method: str, path: str, body: Any) -> Answer:
        """Show a server, stop it, or detach its port."""
        identity, _, action = path.removeprefix("v2.1/servers/").partition("/")
        machine = self._servers.get(identity)
        if machine is None:
            return refusal(HTTPStatus.NOT_FOUND, "itemNotFound", f"Instance {identity} could not be found.")
        if (method, action) == ("GET", ""):
            return Answer.of({"server": self._shown(identity, machine)})
        if (method, action, body) == ("POST", "action", {"os-stop": None}):
            return self._stopped(identity, machine)
        if method == "DELETE" and action.startswith("os-interface/"):
            return self._detached(identity, machine, action.removeprefix("os-interface/"))
        return forbidden()

    def _shown(self, identity: str, machine: Machine) -> dict[str, Any]:
        with self._change() as things:
            addresses = [
                {"addr": address, "version": 6 if ":" in address else 4, "OS-EXT-IPS:type": "fixed"}
                for port in things[identity]["uses"]
                for address in (things[port]["address"], things[port].get("second"))
                if address
            ]
        status = "SHUTOFF" if machine.describe()["stage"] == "off" else "ACTIVE"
        return {"id": identity, "name": machine.name, "status": status, "addresses": {"private": addresses}}

    def _stopped(self, identity: str, machine: Machine) -> Answer:
        under_way = self._stopping.get(identity)
        if machine.describe()["stage"] == "off" or (under_way and not under_way.done()):
            said = f"Cannot 'stop' instance {identity} while it is in this state"
            return refusal(HTTPStatus.CONFLICT, "conflictingRequest", said)
        machine.record("server-stopped", server=identity)
        self._stopping[identity] = asyncio.ensure_future(self._stop(machine.name))
        return Answer(HTTPStatus.ACCEPTED)

    def _detached(self, identity: str, machine: Machine, port: str) -> Answer:
        """A port that was made with the server goes with it; one that was there before stays, with its address."""
        with self._change() as things:
            if port not in things[identity]["uses"]:
                return refusal(HTTPStatus.NOT_FOUND, "itemNotFound", f"No interface with port {port} was found.")
            things[identity]["uses"].remove(port)
            if things[port].get("made_with") == identity:
                end(things, port)
        machine.record("port-detached", port=port)
        return Answer(HTTPStatus.ACCEPTED)
