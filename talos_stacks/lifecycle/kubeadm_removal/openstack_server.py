"""One server, which is asked and stopped. Nothing else is ever done to it."""

from http import HTTPStatus
from typing import Any

from talos_stacks.clients.openstack import CloudError, Session, expect
from talos_stacks.lifecycle.errors import Refused

_OFF = frozenset({"SHUTOFF", "SHELVED", "SHELVED_OFFLOADED", "SOFT_DELETED", "DELETED"})


class Server:
    """One server by its id, which must have the address of the machine that it is said to be."""

    def __init__(self, session: Session, identity: str, address: str) -> None:
        """Ask nobody yet."""
        self._session = session
        self._identity = identity
        self._address = address

    async def life(self) -> str:
        """Say by what one sees that it is on; empty where it is off, or deleted. Raises CloudError and Refused."""
        found = await self._found()
        return "" if found is None or found["status"] in _OFF else f"its server is {found['status']}"

    async def stop(self) -> None:
        """Ask for it to be shut down, unless it is off; it takes a while. Raises CloudError and Refused."""
        found = await self._found()
        if found is None:
            region = self._session.cloud.region
            raise CloudError(f"OpenStack has no server {self._identity} in the region {region}")
        if found["status"] in _OFF:
            return
        path = f"/servers/{self._identity}/action"
        answer = await self._session.call("compute", "POST", path, {"os-stop": None})
        if answer.status_code != HTTPStatus.CONFLICT:  # it is being stopped, or does something else first
            expect(answer, "stop it")

    async def _found(self) -> dict[str, Any] | None:
        """Return the server; None for one that is not there."""
        answer = await self._session.call("compute", "GET", f"/servers/{self._identity}")
        if answer.status_code == HTTPStatus.NOT_FOUND:
            return None
        found: dict[str, Any] = expect(answer, "show it").json()["server"]
        addresses = [str(each["addr"]) for network in found["addresses"].values() for each in network]
        if self._address not in addresses and found["status"] not in _OFF:
            there = ", ".join(addresses) or "no address"
            raise Refused(
                f"server {self._identity} has {there}, not {self._address}: it is another machine's and was left alone;"
                " correct kubeadm.nodes in the stack file"
            )
        return found
