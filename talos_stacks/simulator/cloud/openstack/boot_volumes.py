"""The block storage service (Cinder): show and extend the volumes that Nova has created for servers to boot from."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any

from talos_stacks.simulator.cloud.openstack.compute import BOOT_VOLUME, handle_limits
from talos_stacks.simulator.cloud.openstack.networking import Transaction
from talos_stacks.simulator.fake_providers.openstack.server import boot_volume_size
from talos_stacks.simulator.machine.http import Response

Resized = Callable[[str], Awaitable[None]]
"""Shows the server with this id its new disks."""


class BootVolumes:
    """Handles block storage requests. A volume is extending until its server has the new size."""

    def __init__(self, change: Transaction, resized: Resized | None = None) -> None:
        self._change = change
        self._resized = resized
        self._extending: dict[str, asyncio.Future[None]] = {}

    def answer(self, method: str, path: str, body: Any) -> Response:
        """Show a boot volume or the limits, or extend a boot volume."""
        match = re.fullmatch(f"volumes/({BOOT_VOLUME}([^/]+))(/action)?", path)
        if match is None:
            return handle_limits(method, path, body)
        volume_id, server_id, action = match.groups()
        with self._change() as inventory:
            size = boot_volume_size(server_id, inventory)
            if not size:
                return _error(HTTPStatus.NOT_FOUND, "itemNotFound", f"Volume {volume_id} could not be found.")
            if not action:
                is_busy = server_id in self._extending and not self._extending[server_id].done()
                status = "extending" if is_busy else "in-use"
                return Response.of({"volume": {"id": volume_id, "size": size, "status": status, "bootable": "true"}})
            if body["os-extend"]["new_size"] <= size:
                return _error(HTTPStatus.BAD_REQUEST, "badRequest", "New size for extend must be greater than current")
            inventory[server_id]["boot_size"] = body["os-extend"]["new_size"]
        if self._resized:
            self._extending[server_id] = asyncio.ensure_future(self._resized(server_id))
        return Response(HTTPStatus.ACCEPTED)


def _error(status: HTTPStatus, kind: str, message: str) -> Response:
    return Response.of({kind: {"code": int(status), "message": message}}, status)
