"""Query and stop an OpenStack server that this project did not create. It is never deleted."""

from http import HTTPStatus
from typing import Any

from talos_stacks.clients.openstack import CloudError, Session, require_success, server_fault
from talos_stacks.core.errors import OperationError

_OFF = frozenset({"SHUTOFF", "SHELVED", "SHELVED_OFFLOADED", "SOFT_DELETED", "DELETED"})


class UnknownServerError(CloudError):
    """OpenStack shows no server for the machine. It may be deleted or belong to another project, so it may be on."""

    def __init__(self, message: str) -> None:
        super().__init__(message, HTTPStatus.NOT_FOUND)


class OpenStackServer:
    """An OpenStack server by ID. It must have the expected address, which guards against a wrong ID.

    Methods raise CloudError, UnknownServerError and OperationError.
    """

    def __init__(self, session: Session, server_id: str, address: str) -> None:
        self._session = session
        self._id = server_id
        self._address = address

    async def running_evidence(self) -> str:
        """Describe the server's status; empty if it is off."""
        server = await self._get()
        if server["status"] in _OFF:
            return ""
        fault = server_fault(server)
        return f"the server is {server['status']}" + (f" ({fault})" if fault else "")

    async def stop(self) -> None:
        """Request a shutdown unless the server is off or stopping, without waiting for it."""
        server = await self._get()
        if server["status"] not in _OFF and server.get("OS-EXT-STS:task_state") != "powering-off":
            response = await self._session.call("compute", "POST", f"/servers/{self._id}/action", {"os-stop": None})
            require_success(response, "stop the server")

    async def _get(self) -> dict[str, Any]:
        server = await self._session.server(self._id)
        if server is None:
            region = self._session.cloud.region
            raise UnknownServerError(f"OpenStack has no server {self._id} in the region {region} for this project")
        addresses = [str(entry["addr"]) for network in server["addresses"].values() for entry in network]
        is_off = server["status"] in _OFF
        if self._address in addresses or (is_off and not addresses):  # The removal detaches the port.
            return server
        mismatch = f"server {self._id} has {', '.join(addresses) or 'no address'}, not {self._address}"
        if is_off:
            raise UnknownServerError(mismatch)
        raise OperationError(
            f"{mismatch}: it is a different machine and was not touched; correct kubeadm.nodes in the stack file"
        )
