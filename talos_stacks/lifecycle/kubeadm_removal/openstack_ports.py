"""What a server has that another one needs in its place: the port with its address, and a seat in a load balancer."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.openstack import CloudError, Session, expect
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.spec import Machine

_DONE = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
"""Answers to what was done before, or is under way: the next look tells."""


class Place:
    """The place of one machine. ``server`` is its id; where that is unknown, a person frees its port.

    Methods raise NotReady, and Refused.
    """

    def __init__(self, session: Session, machine: Machine, server: str, patience: Patience) -> None:
        """Ask nobody yet."""
        self._session = session
        self._machine = machine
        self._server = server
        self._patience = patience

    async def leave_pool(self) -> None:
        """Have the load balancer that the stack names send nobody there."""
        if self._session.cloud.pool:
            await self._until(self._no_member, "its load balancer to let it go")

    async def free_address(self) -> None:
        """Detach the port that a node of the stack takes over with the address; delete another: it would keep that."""
        await self._until(self._no_port, "its address to be free")

    async def _no_member(self) -> Unmet | None:
        members = f"/v2.0/lbaas/pools/{self._session.cloud.pool}/members"
        found = await self._listed("load-balancer", f"{members}?address={self._machine.address}", "members")
        for member in found:
            await self._end("load-balancer", f"{members}/{member['id']}", "take it out of its load balancer")
        return Unmet("it is a member still", "`openstack loadbalancer list` says whether that works") if found else None

    async def _no_port(self) -> Unmet | None:
        cloud, address = self._session.cloud, self._machine.address
        wanted = cloud.ports.get(address)
        there = f"fixed_ips=subnet_id%3D{cloud.subnet}&fixed_ips=ip_address%3D{address}"
        found = await self._listed("network", f"/v2.0/ports?{f'id={wanted}' if wanted else there}", "ports")
        if wanted and not found:
            raise Refused(
                f"port {wanted} is not there: OpenStack deletes one that it has made with a server; take `port` out of"
                f" the node with the address {address}, and another one is made"
            )
        if not found or (wanted and not found[0]["device_id"]):
            return None
        port, server = found[0]["id"], found[0]["device_id"]
        if server and server == self._server:
            kept, gone = ("compute", f"/servers/{server}/os-interface/{port}"), ("network", f"/v2.0/ports/{port}")
            await self._end(*(kept if wanted else gone), "let its port go")
        by_hand = f"openstack server remove port {server} {port}" if wanted else f"openstack port delete {port}"
        return Unmet(f"port {port} has it", f"free it with `{by_hand}`")

    async def _until(self, step: Callable[[], Awaitable[Unmet | None]], what: str) -> None:
        async def look() -> Unmet | None:
            try:
                unmet = await step()
            except CloudError as error:
                unmet = Unmet(str(error), "see that the stack may do that there")
            return unmet and replace(unmet, waiting_for=what)

        await until_met(self._machine, look, self._patience)

    async def _listed(self, service: str, path: str, name: str) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = expect(await self._session.call(service, "GET", path), f"list {name}").json()[
            name
        ]
        return found

    async def _end(self, service: str, path: str, what: str) -> None:
        answer = await self._session.call(service, "DELETE", path)
        if answer.status_code not in _DONE:
            expect(answer, what)
