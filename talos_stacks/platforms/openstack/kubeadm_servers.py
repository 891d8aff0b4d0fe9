"""Stop a server that the stack did not create, and release its port and pool members. It is never deleted."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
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


@dataclass(frozen=True)
class Pending:
    """Why a step must be repeated, and what to do if it stays that way. Repeating it is useless if it ``is_final``."""

    seen: str
    hint: str
    is_final: bool = False


class ServerPorts:
    """The port and the load balancer pool members of one machine. Methods raise CloudError and OperationError.

    ``server`` is its OpenStack server ID. If that is empty, the operator has to free the port.
    """

    def __init__(self, session: Session, server: str, address: str) -> None:
        self._session = session
        self._server = server
        self._address = address
        self._members_path = f"/v2.0/lbaas/pools/{session.cloud.pool}/members"

    async def list_members(self) -> Sequence[Mapping[str, Any]]:
        """Return the machine's members in the stack's load balancer pool."""
        return await self._list("load-balancer", f"{self._members_path}?address={self._address}", "members")

    async def add_members(self, members: Sequence[Mapping[str, Any]]) -> Pending | None:
        """Create the first of these pool members that is missing, once the earlier ones are provisioned."""
        statuses = {member["protocol_port"]: member["provisioning_status"] for member in await self.list_members()}
        for member in members:
            status = statuses.get(member["protocol_port"])
            if status is None:
                body = {"member": {**member, "address": self._address}}
                response = await self._session.call("load-balancer", "POST", self._members_path, body)
                require_success(response, "add the pool member")
            if status != "ACTIVE":
                return Pending(f"its pool member is {status or 'new'}", "see `openstack loadbalancer list`")
        return None

    async def remove_members(self) -> Pending | None:
        """Remove the machine from the pool."""
        listed = await self.list_members()
        for member in listed:
            await self._delete("load-balancer", f"{self._members_path}/{member['id']}", "remove the pool member")
        return Pending("the machine is still a pool member", "see `openstack loadbalancer list`") if listed else None

    async def release_port(self) -> Pending | None:
        """Free the machine's address: detach its port if a node takes that port over, and otherwise delete it."""
        cloud, address = self._session.cloud, self._address
        reused_port = cloud.ports.get(address)
        by_address = f"fixed_ips=subnet_id%3D{cloud.subnet}&fixed_ips=ip_address%3D{address}"
        matches = await self._list(
            "network", f"/v2.0/ports?{f'id={reused_port}' if reused_port else by_address}", "ports"
        )
        if reused_port and not matches:
            raise OperationError(
                f"port {reused_port} does not exist: OpenStack deletes a port that it created together with a server;"
                f" remove `port` from the node with the address {address} to get a new one"
            )
        if not matches or (reused_port and not matches[0]["device_id"]):
            return None
        port, server = matches[0]["id"], matches[0]["device_id"]
        command = f"openstack server remove port {server} {port}" if server else f"openstack port delete {port}"
        hint = f"free it with `{command}`"
        if server and server != self._server:
            hint += ", which disconnects that server"
        if self._server and server in {self._server, ""}:
            try:
                await (self._detach(port) if reused_port else self._delete_port(port, is_attached=bool(server)))
            except CloudError as error:
                unblock = "unlock or unshelve the server if necessary, or " if server else ""
                return Pending(str(error), unblock + hint, is_final=error.is_permanent)
        return Pending(f"port {port} has the address", hint)

    async def _delete_port(self, port: str, *, is_attached: bool) -> None:
        """Delete a port, or detach it if Neutron's policy protects it.

        Nova deletes a detached port that it created. The next poll deletes any other.
        """
        try:
            await self._delete("network", f"/v2.0/ports/{port}", "delete the port")
        except CloudError as error:
            if not is_attached or error.status != HTTPStatus.FORBIDDEN:
                raise
            await self._detach(port)

    async def _detach(self, port: str) -> None:
        await self._delete("compute", f"/servers/{self._server}/os-interface/{port}", "detach the port")

    async def _list(self, service: str, path: str, name: str) -> list[dict[str, Any]]:
        return list((await self._session.get(service, path, f"list {name}"))[name])

    async def _delete(self, service: str, path: str, what: str) -> None:
        response = await self._session.call(service, "DELETE", path)
        if response.status_code != HTTPStatus.NOT_FOUND:
            require_success(response, what)
