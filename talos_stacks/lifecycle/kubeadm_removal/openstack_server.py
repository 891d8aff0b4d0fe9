"""Query and stop an OpenStack server that this project did not create. It is never deleted."""

from http import HTTPStatus
from typing import Any

from talos_stacks.clients.openstack import CloudError, Session, require_success
from talos_stacks.lifecycle.errors import OperationError

_OFF = frozenset({"SHUTOFF", "SHELVED", "SHELVED_OFFLOADED", "SOFT_DELETED", "DELETED"})


class Server:
    """An OpenStack server by ID. It must have the expected address, which guards against a wrong ID."""

    def __init__(self, session: Session, server_id: str, address: str) -> None:
        self._session = session
        self._id = server_id
        self._address = address

    async def running_evidence(self) -> str:
        """Describe the server's status; empty if it is off or deleted. Raises CloudError and OperationError."""
        server = await self._get()
        return "" if server is None or server["status"] in _OFF else f"the server is {server['status']}"

    async def stop(self) -> None:
        """Request a shutdown unless the server is off, without waiting for it. Raises CloudError and OperationError."""
        server = await self._get()
        if server is None:
            region = self._session.cloud.region
            raise CloudError(f"OpenStack has no server {self._id} in the region {region}")
        if server["status"] in _OFF:
            return
        path = f"/servers/{self._id}/action"
        response = await self._session.call("compute", "POST", path, {"os-stop": None})
        if response.status_code != HTTPStatus.CONFLICT:  # already stopping, or busy with another task
            require_success(response, "stop the server")

    async def _get(self) -> dict[str, Any] | None:
        """Return the server, or None if it does not exist."""
        response = await self._session.call("compute", "GET", f"/servers/{self._id}")
        if response.status_code == HTTPStatus.NOT_FOUND:
            return None
        server: dict[str, Any] = require_success(response, "show the server").json()["server"]
        addresses = [str(entry["addr"]) for network in server["addresses"].values() for entry in network]
        if self._address not in addresses and server["status"] not in _OFF:
            actual = ", ".join(addresses) or "no address"
            raise OperationError(
                f"server {self._id} has {actual}, not {self._address}: it is a different machine and was not touched;"
                " correct kubeadm.nodes in the stack file"
            )
        return server
