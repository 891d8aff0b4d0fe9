"""Release the Neutron port and the load balancer pool member of a kubeadm server, or restore that member."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from typing import TypeVar

from talos_stacks.clients.openstack import CloudError, Session
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.kubeadm_removal.marker import PoolMember
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.openstack.kubeadm_servers import Pending, ServerPorts

T = TypeVar("T")

_ACCESS_HINT = "check that the stack's OpenStack credentials allow this"
_HINTS: Mapping[int | None, str] = {
    HTTPStatus.NOT_FOUND: "check `platform.loadBalancerPool` and `platform.region` in the stack file",
    HTTPStatus.CONFLICT: "the load balancer is busy; see `openstack loadbalancer list`",
}


class ServerNetwork:
    """Repeats the steps of ``ServerPorts`` until they are done. Methods raise NotReady and OperationError."""

    def __init__(self, session: Session, machine: NodeRef, server: str, wait_options: WaitOptions) -> None:
        self._has_pool = bool(session.cloud.pool)
        self._machine = machine
        self._ports = ServerPorts(session, server, machine.address)
        self._wait_options = wait_options

    async def pool_members(self) -> Sequence[PoolMember]:
        """Return the machine's members in the stack's load balancer pool, if there is one."""
        if not self._has_pool:
            return []
        return await self._poll(self._ports.list_members, "the members of the load balancer's pool")

    async def rejoin_pool(self, members: Sequence[PoolMember]) -> None:
        """Create those of the machine's former pool members that are missing, and wait until all are provisioned."""
        await self._poll(partial(self._ports.add_members, members), "the machine to be added to the load balancer")

    async def leave_pool(self) -> None:
        """Remove the machine from the stack's load balancer pool, if there is one."""
        if self._has_pool:
            await self._poll(self._ports.remove_members, "the machine to be removed from the load balancer")

    async def free_address(self) -> None:
        """Release the machine's port."""
        await self._poll(self._ports.release_port, "the machine's address to be free")

    async def _poll(self, step: Callable[[], Awaitable[T | Pending]], what: str) -> T:
        async def probe() -> T | Unmet:
            try:
                result = await step()
            except CloudError as error:
                result = Pending(str(error), _HINTS.get(error.status, _ACCESS_HINT), error.is_permanent)
            if isinstance(result, Pending):
                return Unmet(result.seen, result.hint, waiting_for=what, final=result.is_final)
            return result

        return await poll_until(self._machine, probe, self._wait_options)
