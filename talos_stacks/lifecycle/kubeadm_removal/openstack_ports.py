"""Release the Neutron port and the load balancer pool member of a kubeadm server, or restore that member."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import Any, TypeVar

from talos_stacks.clients.openstack import CloudError, Session, require_success
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.kubeadm_removal.marker import PoolMember
from talos_stacks.lifecycle.node.spec import NodeRef

T = TypeVar("T")

_ACCESS_HINT = "check that the stack's OpenStack credentials allow this"
_HINTS: Mapping[int | None, str] = {
    HTTPStatus.NOT_FOUND: "check `platform.loadBalancerPool` and `platform.region` in the stack file",
    HTTPStatus.CONFLICT: "the load balancer is busy; see `openstack loadbalancer list`",
}


class ServerNetwork:
    """The network resources of one machine. Methods raise NotReady and OperationError.

    ``server`` is its OpenStack server ID. If that is empty, the operator has to free the port.
    """

    def __init__(self, session: Session, machine: NodeRef, server: str, wait_options: WaitOptions) -> None:
        self._session = session
        self._machine = machine
        self._server = server
        self._wait_options = wait_options
        self._members_path = f"/v2.0/lbaas/pools/{session.cloud.pool}/members"

    async def pool_members(self) -> Sequence[PoolMember]:
        """Return the machine's members in the stack's load balancer pool, if there is one."""
        if not self._session.cloud.pool:
            return []
        return await self._poll(self._list_members, "the members of the load balancer's pool")

    async def rejoin_pool(self, members: Sequence[PoolMember]) -> None:
        """Create those of the machine's former pool members that are missing, and wait until all are provisioned."""

        async def add_members() -> Unmet | None:
            statuses = {member["protocol_port"]: member["provisioning_status"] for member in await self._list_members()}
            for member in members:
                status = statuses.get(member["protocol_port"])
                if status is None:
                    body = {"member": {**member, "address": self._machine.address}}
                    response = await self._session.call("load-balancer", "POST", self._members_path, body)
                    require_success(response, "add the pool member")
                if status != "ACTIVE":
                    return Unmet(f"its pool member is {status or 'new'}", "see `openstack loadbalancer list`")
            return None

        await self._poll(add_members, "the machine to be added to the load balancer")

    async def leave_pool(self) -> None:
        """Remove the machine from the stack's load balancer pool, if there is one."""
        if self._session.cloud.pool:
            await self._poll(self._remove_members, "the machine to be removed from the load balancer")

    async def free_address(self) -> None:
        """Free the machine's address: detach its port if a node takes that port over, and otherwise delete it."""
        await self._poll(self._release_port, "the machine's address to be free")

    async def _list_members(self) -> Sequence[PoolMember]:
        return await self._list("load-balancer", f"{self._members_path}?address={self._machine.address}", "members")

    async def _remove_members(self) -> Unmet | None:
        listed = await self._list_members()
        for member in listed:
            await self._delete("load-balancer", f"{self._members_path}/{member['id']}", "remove the pool member")
        return Unmet("the machine is still a pool member", "see `openstack loadbalancer list`") if listed else None

    async def _release_port(self) -> Unmet | None:
        cloud, address = self._session.cloud, self._machine.address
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
                return Unmet(str(error), unblock + hint, final=error.is_permanent)
        return Unmet(f"port {port} has the address", hint)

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

    async def _poll(self, step: Callable[[], Awaitable[T | Unmet]], what: str) -> T:
        async def probe() -> T | Unmet:
            try:
                result = await step()
            except CloudError as error:
                result = Unmet(str(error), _HINTS.get(error.status, _ACCESS_HINT), final=error.is_permanent)
            return replace(result, waiting_for=what) if isinstance(result, Unmet) else result

        return await poll_until(self._machine, probe, self._wait_options)

    async def _list(self, service: str, path: str, name: str) -> list[dict[str, Any]]:
        return list((await self._session.get(service, path, f"list {name}"))[name])

    async def _delete(self, service: str, path: str, what: str) -> None:
        response = await self._session.call(service, "DELETE", path)
        if response.status_code != HTTPStatus.NOT_FOUND:
            require_success(response, what)
