"""The requests that resize a root volume, or attach one more volume to an Instance."""

import asyncio
import json
from http import HTTPStatus
from pathlib import Path

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.scaleway.resource import derived_uuid, uuid_of
from talos_stacks.simulator.fake_providers.scaleway.server import describe_disks
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.machine.http import Response

_GB = 10**9
NOT_FOUND = Response.of({"message": "resource is not found"}, HTTPStatus.NOT_FOUND)


class Volumes:
    """Changes the inventory, and the machines of the lab with this control socket if it runs."""

    def __init__(self, store: Store, lab: Path) -> None:
        self._store = store
        self._lab = lab

    async def answer(self, method: str, path: list[str], body: bytes) -> Response | None:
        """Handle a request, or return None if it is about something else."""
        match method, path:
            case "GET", ["block", _, _, zone, "volumes", volume_id]:
                return self._show(zone, volume_id)
            case "PATCH", ["block", _, _, zone, "volumes", volume_id]:
                return await self._resize(volume_id, json.loads(body)["size"] // _GB)
            case "POST", ["instance", _, _, zone, "servers", server_id, "attach-volume"]:
                return await self._attach(f"{zone}/{server_id}", f"{zone}/{json.loads(body)['volume_id']}")
        return None

    def _show(self, zone: str, volume_id: str) -> Response:
        inventory, zoned = self._store.read()["things"], f"{zone}/{volume_id}"
        if server_id := _booted_from(volume_id, inventory):
            return Response.of({"size": inventory[server_id]["root"] * _GB, "status": "in_use"})
        if zoned not in inventory:
            return NOT_FOUND
        status = "in_use" if dependents(inventory, zoned) else "available"
        return Response.of({"size": inventory[zoned]["size"] * _GB, "status": status})

    async def _resize(self, volume_id: str, size: int) -> Response:
        with self._store.transaction() as state:
            server_id = _booted_from(volume_id, state["things"])
            if server_id is None:
                return NOT_FOUND
            server = state["things"][server_id]
            if size < server["root"]:
                return Response.of({"message": "a volume cannot be made smaller"}, HTTPStatus.BAD_REQUEST)
            server["root"] = server["state"]["rootVolume"]["sizeInGb"] = size
        return await self._update_machine(server_id)

    async def _attach(self, server_id: str, volume_id: str) -> Response:
        with self._store.transaction() as state:
            inventory = state["things"]
            if server_id not in inventory or volume_id not in inventory:
                return NOT_FOUND
            if dependents(inventory, volume_id):
                return Response.of({"message": "the volume is already attached"}, HTTPStatus.PRECONDITION_FAILED)
            server = inventory[server_id]
            server["uses"].append(volume_id)
            server["state"]["additionalVolumeIds"] = [*(server["state"].get("additionalVolumeIds") or ()), volume_id]
        return await self._update_machine(server_id)

    async def _update_machine(self, server_id: str) -> Response:
        if self._lab.exists():
            disks = describe_disks(server_id, self._store.read()["things"])
            await asyncio.to_thread(control.set_disks, uuid_of(server_id), disks, at=self._lab)
        return Response.of({})


def _booted_from(volume_id: str, inventory: Inventory) -> str | None:
    servers = (key for key, entry in inventory.items() if entry["kind"] == "server")
    return next((key for key in servers if derived_uuid(key, "root") == volume_id), None)
