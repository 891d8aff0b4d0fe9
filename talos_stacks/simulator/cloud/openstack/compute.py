"""The compute (Nova) and block storage (Cinder) services: servers, and the volumes that they boot from."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Collection, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.simulator.cloud.openstack.networking import Transaction, mark_deleted
from talos_stacks.simulator.fake_providers.cloud import dependents
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.openstack.server import boot_volume_size
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm.machine import KubeadmMachine
from talos_stacks.simulator.machine.http import Response

_BOOT_VOLUME = "boot-"
"""Precedes a server's id in that of its boot volume."""
_GROUPS = "v2.1/os-server-groups/"

Resized = Callable[[str], Awaitable[None]]
"""Shows the server with this id its new disks."""


class Compute:
    """Handles compute requests, and tracks the servers that are stopping."""

    def __init__(
        self,
        servers: Mapping[str, KubeadmMachine],
        stop: Callable[[str], Awaitable[object]],
        change: Transaction,
        machines: SimulatorClient | None = None,
    ) -> None:
        """``servers`` has the machines by server id, and ``stop`` powers off a machine by name."""
        self._servers, self._stop, self._change = servers, stop, change
        self._machines = machines or SimulatorClient()
        self._deleting: dict[str, asyncio.Future[None]] = {}
        self._stopping: dict[str, asyncio.Future[object]] = {}

    def answer(self, method: str, path: str, body: Any) -> Response:
        if (method, path) == ("GET", "v2.1/flavors/detail"):
            return Response.of({"flavors": []})
        if path == "v2.1/limits":
            return _handle_limits(method, path, body)
        if method == "GET" and path.startswith(_GROUPS):
            return self._show_group(path.removeprefix(_GROUPS))
        server_id, _, action = path.removeprefix("v2.1/servers/").partition("/")
        if (method, action) == ("GET", "os-volume_attachments"):
            return self._list_volumes(server_id)
        if (method, action) == ("DELETE", "") and (created := self._describe_created(server_id)):
            if created["locked"]:
                return _error(HTTPStatus.CONFLICT, "conflictingRequest", f"Instance {server_id} is locked")
            self._deleting[server_id] = asyncio.ensure_future(self._delete_server(server_id))
            return Response(HTTPStatus.NO_CONTENT)
        return self._answer_server(method, server_id, action, body)

    async def _delete_server(self, server_id: str) -> None:
        """Nova answers first, and shows the server until it is gone."""
        await self._machines.delete(server_id)
        with self._change() as inventory:
            inventory.pop(server_id, None)

    def _list_volumes(self, server_id: str) -> Response:
        with self._change() as inventory:
            attached = [
                (item.get("device"), item["uses"][1]) for item in dependents(inventory, server_id, "attachment")
            ]
            if boot_volume_size(server_id, inventory):
                attached.append(("/dev/vda", _BOOT_VOLUME + server_id))
        return Response.of({"volumeAttachments": [{"device": device, "volumeId": key} for device, key in attached]})

    def _answer_server(self, method: str, server_id: str, action: str, body: Any) -> Response:
        machine = self._servers.get(server_id)
        if (method, action) == ("GET", "") and (created := self._describe_created(server_id)):
            return Response.of({"server": created})
        if machine is None:
            return _error(HTTPStatus.NOT_FOUND, "itemNotFound", f"Instance {server_id} could not be found.")
        if (method, action) == ("GET", ""):
            return Response.of({"server": self._describe(server_id, machine)})
        if (method, action, body) == ("POST", "action", {"os-stop": None}):
            return self._stop_server(server_id, machine)
        if method == "DELETE" and action.startswith("os-interface/"):
            return self._detach_port(server_id, machine, action.removeprefix("os-interface/"))
        return _error(HTTPStatus.FORBIDDEN, "forbidden", "Policy doesn't allow this to be performed.")

    def _show_group(self, group_id: str) -> Response:
        with self._change() as inventory:
            group = inventory.get(group_id, {})
            members = [key for key, entry in inventory.items() if entry.get("group") == group_id]
        if group.get("kind") != "server group":
            return _error(HTTPStatus.NOT_FOUND, "itemNotFound", f"Instance group {group_id} could not be found.")
        return Response.of({"server_group": {"id": group_id, "name": group["name"], "members": members}})

    def _describe_created(self, server_id: str) -> dict[str, Any] | None:
        """Describe a server that the fake provider has created, or has failed to build. Return None for any other."""
        with self._change() as inventory:
            server = inventory.get(server_id, {})
        if server.get("kind") != "server" or "state" not in server:
            return None
        common = {"id": server_id, "name": server["name"], "locked": bool(server.get("locked"))}
        if "fault" in server:  # recorded from Nova 34
            fault = {"code": HTTPStatus.INTERNAL_SERVER_ERROR, "message": server["fault"]}
            return {**common, "status": "ERROR", "addresses": {}, "fault": fault}
        return {**common, "status": server["state"]["powerState"].upper(), "OS-EXT-STS:task_state": server.get("task")}

    def _describe(self, server_id: str, machine: KubeadmMachine) -> dict[str, Any]:
        with self._change() as inventory:
            state = _vm_state(inventory[server_id], machine)
            addresses = [
                {"addr": address, "version": 6 if ":" in address else 4, "OS-EXT-IPS:type": "fixed"}
                for port in inventory[server_id]["uses"]
                for address in (inventory[port]["address"], inventory[port].get("second"))
                if address
            ]
        return {
            "id": server_id,
            "name": machine.name,
            "status": "SHUTOFF" if state == "stopped" else state.upper(),
            "addresses": {"private": addresses} if addresses else {},
            "OS-EXT-STS:vm_state": state,
            "OS-EXT-STS:task_state": "powering-off" if self._is_stopping(server_id) else None,
        }

    def _is_stopping(self, server_id: str) -> bool:
        return server_id in self._stopping and not self._stopping[server_id].done()

    def _conflict(
        self, server_id: str, machine: KubeadmMachine, action: str, states: Collection[str]
    ) -> Response | None:
        """Reject an action on a locked or busy server, or outside ``states`` (recordings stop-*, detach-*)."""
        with self._change() as inventory:
            is_locked, state = inventory[server_id].get("locked"), _vm_state(inventory[server_id], machine)
        if is_locked:
            message = f"Instance {server_id} is locked"
        elif state not in states:
            message = f"Cannot '{action}' instance {server_id} while it is in vm_state {state}"
        elif self._is_stopping(server_id):
            message = f"Cannot '{action}' instance {server_id} while it is in task_state powering-off"
        else:
            return None
        return _error(HTTPStatus.CONFLICT, "conflictingRequest", message)

    def _stop_server(self, server_id: str, machine: KubeadmMachine) -> Response:
        if conflict := self._conflict(server_id, machine, "stop", {"active"}):
            return conflict
        machine.record(JournalEvent.SERVER_STOPPED, server=server_id)
        self._stopping[server_id] = asyncio.ensure_future(self._stop(machine.name))
        return Response(HTTPStatus.ACCEPTED)

    def _detach_port(self, server_id: str, machine: KubeadmMachine, port: str) -> Response:
        """Detach a port. One that was created with the server is deleted; any other stays and keeps its address."""
        if conflict := self._conflict(server_id, machine, "detach_interface", {"active", "paused", "stopped"}):
            return conflict
        with self._change() as inventory:
            if port not in inventory[server_id]["uses"]:
                return _error(HTTPStatus.NOT_FOUND, "itemNotFound", f"No interface with port {port} was found.")
            inventory[server_id]["uses"].remove(port)
            if inventory[port].get("made_with") == server_id:
                mark_deleted(inventory, port)
        machine.record(JournalEvent.PORT_DETACHED, port=port)
        return Response(HTTPStatus.ACCEPTED)


def _vm_state(server: Mapping[str, Any], machine: KubeadmMachine) -> str:
    """Return the state that the inventory sets, such as ``paused``, or else the machine's power state."""
    return str(server.get("vm_state") or ("stopped" if machine.describe()["stage"] == "off" else "active"))


def _error(status: HTTPStatus, kind: str, message: str) -> Response:
    return Response.of({kind: {"code": int(status), "message": message}}, status)


class BootVolumes:
    """Handles block storage requests. A volume is extending until its server has the new size."""

    def __init__(self, change: Transaction, resized: Resized | None = None) -> None:
        self._change = change
        self._resized = resized
        self._extending: dict[str, asyncio.Future[None]] = {}

    def answer(self, method: str, path: str, body: Any) -> Response:
        match = re.fullmatch(f"volumes/({_BOOT_VOLUME}([^/]+))(/action)?", path)
        if match is None:
            return _handle_limits(method, path, body)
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


def _handle_limits(method: str, path: str, _: Any) -> Response:
    """Show the limits of Nova or Cinder. There are none: only the fake provider enforces ``LAB_OPENSTACK_LIMITS``."""
    if (method, path.rpartition("/")[2]) == ("GET", "limits"):
        return Response.of({"limits": {"rate": [], "absolute": {}}})
    return _error(HTTPStatus.FORBIDDEN, "forbidden", "Policy doesn't allow this to be performed.")
