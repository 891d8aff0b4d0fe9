"""A client for the Proxmox VE API, with an API token."""

import asyncio
import re
from collections.abc import Collection, Mapping
from functools import partial
from http import HTTPStatus
from typing import Any, override
from urllib.parse import quote, urljoin

from talos_stacks.clients.http_clients import JsonClient, async_client, provider_verification
from talos_stacks.clients.rejected_logins import describe_rejection
from talos_stacks.core.concurrency import poll

_TIMEOUT = 20.0  # seconds, for each request
NO_ROUTE = 595
"""The status of a request that Proxmox VE cannot pass on to its host. The response has no body."""
_MAX_MESSAGE = 400  # characters
_TASK_LIMIT = 6 * 3600.0  # seconds, enough to copy some TiB
_POLL_ATTEMPTS = 10
"""How often a task's status is requested in a row without an answer. The task goes on meanwhile."""
_HA_SECONDS = 120
"""How long HA may take to act. Its two daemons each run every 10 seconds."""
_TASK_SUCCESS = re.compile(r"OK|WARNINGS: \d+")
_TOKEN = re.compile(r"\S+@\S+!\S+=[a-zA-Z0-9-]+")
"""The format that the Proxmox VE provider accepts."""


class ProxmoxError(Exception):
    """A failed Proxmox VE request. ``status`` is None if no response arrived."""

    def __init__(self, status: int | None, message: str) -> None:
        self.status = status
        super().__init__(f"Proxmox VE: {_shorten(' '.join(message.split()))}")

    @property
    def is_unanswered(self) -> bool:
        """Whether the host gave no answer. Just after a host has died, a request hangs instead of returning 595."""
        return self.status in (None, NO_ROUTE)


def _shorten(message: str) -> str:
    """Drop the middle of a long message. A failed command comes first in it, and the reason last."""
    if len(message) <= _MAX_MESSAGE:
        return message
    return f"{message[: _MAX_MESSAGE // 4]} ... {message[-_MAX_MESSAGE * 3 // 4 :]}"


def is_token(text: str) -> bool:
    """Return whether a text has the form ``USER@REALM!NAME=SECRET``."""
    return _TOKEN.fullmatch(text) is not None


class Client(JsonClient):
    """An async context manager for Proxmox VE API requests. Every method raises ProxmoxError."""

    _credential_header = "Authorization"

    def __init__(self, endpoint: str, token: str, *, insecure: bool) -> None:
        """Like the provider, ignore the path of ``endpoint``."""
        verify = provider_verification(insecure=insecure)
        headers = {b"Authorization": f"PVEAPIToken={token}".encode()}
        url = urljoin(endpoint, "/api2/json")
        super().__init__(async_client(base_url=url, headers=headers, verify=verify, timeout=_TIMEOUT))

    async def get(self, url_path: str, /, **query: str | int) -> Any:
        """Return the ``data`` of a response."""
        return (await self._request_json("GET", url_path, params=query)).get("data")

    async def privileges(self, path: str) -> frozenset[str]:
        """Return the token's effective privileges on an ACL path, which need not exist yet."""
        return frozenset((await self.get("/access/permissions", path=path)).get(path, ()))

    async def hosts(self) -> dict[str, bool]:
        """Return whether each host is online. The status ``unknown`` only means that it sends no statistics."""
        return {entry["node"]: entry["status"] != "offline" for entry in await self.get("/nodes")}

    async def has_quorum(self) -> bool | None:
        """Return whether the Proxmox cluster has quorum, or None if the token lacks ``Sys.Audit`` on ``/``."""
        try:
            entries = await self.get("/cluster/status")
        except ProxmoxError as error:
            if error.status == HTTPStatus.FORBIDDEN:
                return None
            raise
        return all(entry.get("quorate") for entry in entries if entry["type"] == "cluster")

    async def guests(self) -> dict[int, Mapping[str, Any]]:
        """Return the VMs and containers by ID, also those on offline hosts. Their status may be out of date."""
        return {guest["vmid"]: guest for guest in await self.get("/cluster/resources", type="vm")}

    async def find_guest(self, vm_id: int) -> Mapping[str, Any] | None:
        """Return the VM or container with an ID, on any host. Its status may be out of date."""
        return (await self.guests()).get(vm_id)

    async def vm_config(self, host: str, vm_id: int) -> dict[str, Any]:
        """Return a VM's configuration, with its pending changes."""
        return dict(await self.get(f"/nodes/{host}/qemu/{vm_id}/config"))

    async def bridges(self, host: str) -> dict[str, str]:
        """Return the type of each bridge and SDN VNet. Proxmox VE lists only those that the token may see."""
        return {entry["iface"]: entry["type"] for entry in await self.get(f"/nodes/{host}/network", type="any_bridge")}

    async def pci_mappings(self) -> dict[str, set[str]]:
        """Return the hosts on which each PCI resource mapping has a device."""
        return {
            entry["id"]: set(re.findall(r"(?:^|,)node=([^,]+)", ",".join(entry["map"])))
            for entry in await self.get("/cluster/mapping/pci")
        }

    async def files(self, host: str, datastore: str) -> set[str]:
        """Return the IDs of the files and disks on a datastore."""
        return {entry["volid"] for entry in await self.get(f"/nodes/{host}/storage/{datastore}/content")}

    async def rejected_tags(self, tags: Collection[str]) -> list[str]:
        """Return the tags that the token may neither add to a VM nor remove from it.

        This is the rule of ``assert_tag_permissions`` in PVE/GuestHelpers.pm. Proxmox VE shows the setting only to a
        token with ``Sys.Audit`` on ``/``.
        """
        options = await self.get("/cluster/options")
        rejected = set(tags) & set(options.get("registered-tags") or ())
        if (options.get("user-tag-access") or {}).get("user-allow", "free") != "free":
            rejected |= set(tags) - set(options.get("allowed-tags") or ())
        if not rejected or "Sys.Modify" in await self.privileges("/"):
            return []
        return sorted(rejected)

    async def stop_permanently(self, host: str, vm_id: int, poll_interval: float) -> None:
        """Cut a VM's power, and then keep it from starting at boot."""
        await self.switch_power(host, vm_id, "stop", poll_interval)
        await self._request("PUT", f"/nodes/{host}/qemu/{vm_id}/config", params={"onboot": 0})

    async def switch_power(self, host: str, vm_id: int, action: str, poll_interval: float, **parameters: str) -> None:
        """Request a VM's ``start``, ``shutdown`` or ``stop``, and wait until its status shows that.

        With HA, the task only stores the request, and ends before the VM has changed.
        """
        path = f"/nodes/{host}/qemu/{vm_id}/status"
        await self.run_task(host, "POST", f"{path}/{action}", poll_interval, parameters)
        wanted = "running" if action == "start" else "stopped"
        seconds = _HA_SECONDS + int(parameters.get("timeout", 0))

        async def read_status() -> str:
            current = await self.get(f"{path}/current")
            if current["status"] != wanted and (current.get("ha") or {}).get("state") == "error":
                raise ProxmoxError(HTTPStatus.OK, f"HA has put VM {vm_id} into the state error")
            return str(current["status"])

        status = await poll(read_status, until=lambda status: status == wanted, interval=poll_interval, timeout=seconds)
        if status != wanted:
            raise ProxmoxError(HTTPStatus.OK, f"VM {vm_id} is still {status} after {seconds} s")

    async def run_task(
        self, host: str, method: str, url_path: str, poll_interval: float, parameters: Mapping[str, str] | None = None
    ) -> None:
        """Send a request that starts a task on a host, and wait until the task has succeeded."""
        task = (await self._request_json(method, url_path, params=parameters))["data"]
        read = partial(self._task_status, host, task, poll_interval)
        status = await poll(
            read, until=lambda it: it["status"] != "running", interval=poll_interval, timeout=_TASK_LIMIT
        )
        if status["status"] == "running":
            raise ProxmoxError(HTTPStatus.OK, f"the task {task} still runs after {_TASK_LIMIT / 3600:g} hours")
        if not _TASK_SUCCESS.fullmatch(status["exitstatus"]):
            raise ProxmoxError(HTTPStatus.OK, f"{status['exitstatus']} (task {task})")

    async def _task_status(self, host: str, task: str, poll_interval: float) -> Any:
        attempts = 0
        while True:
            try:
                return await self.get(f"/nodes/{host}/tasks/{quote(task, safe='')}/status")
            except ProxmoxError as error:
                attempts += 1
                if attempts == _POLL_ATTEMPTS or error.status == HTTPStatus.UNAUTHORIZED:
                    reason = str(error).removeprefix("Proxmox VE: ")
                    raise ProxmoxError(error.status, f"the task {task} may still run: {reason}") from None
            await asyncio.sleep(poll_interval)

    @override
    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> ProxmoxError:
        if status == HTTPStatus.UNAUTHORIZED:
            message = describe_rejection(message, "proxmoxApiToken")
        if status == NO_ROUTE:
            message = f"a host does not answer ({message}); try again once it is back, or is listed as offline"
        if isinstance(errors := body.get("errors"), dict):
            message = " ".join([message, *(f"{name}: {reason}" for name, reason in errors.items())])
        return ProxmoxError(status, message)
