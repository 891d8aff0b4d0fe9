"""Port forwards (PAT rules) and default routes of a Scaleway Public Gateway."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from http import HTTPStatus

from talos_stacks.clients.scaleway.client import Client, ScalewayError
from talos_stacks.core.ports import PortForward

_REJECTED = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED}
DISCARD_PORT = 9
"""The private port of a suspended port forward. Talos does not listen on it."""


@dataclass(frozen=True)
class PatRule:
    """An existing PAT rule: its ID and its creation time."""

    rule: str
    since: str


class Gateway:
    """A Public Gateway, identified by its public IP because it may not exist yet. Methods raise ScalewayError."""

    def __init__(self, client: Client, zone: str, address: str) -> None:
        self._client = client
        self._address = address
        self._path = f"/vpc-gw/v2/zones/{zone}"

    async def exists(self) -> bool:
        """Return whether a gateway in the zone has the address."""
        return await self._id() is not None

    async def ports(self) -> dict[PortForward, PatRule]:
        """Return the existing port forwards; none if the gateway does not exist."""
        gateway = await self._id()
        return await self._ports(gateway) if gateway else {}

    async def open(self, forwards: Collection[PortForward]) -> str:
        """Create the missing port forwards, if the gateway exists. Return why one was rejected, or an empty string.

        Scaleway rejects a rule whose target machine does not exist yet. A public port that forwards to another target
        is an error, because traffic would reach the wrong machine.
        """
        gateway, rejection = await self._id(), ""
        if not gateway:
            return ""
        existing = await self._ports(gateway)
        resumed = await self._resume(forwards, existing)
        missing = set(forwards) - existing.keys() - resumed
        if taken := {port.public for port in missing} & {port.public for port in existing}:
            message = (
                f"gateway port {min(taken)} forwards to another target; delete its PAT rule, which cuts off any other"
                " stack or service that uses it"
            )
            raise ScalewayError(HTTPStatus.CONFLICT, message)
        for port in missing:
            rejection = await self._create(gateway, port) or rejection
        return rejection

    async def add(self, forward: PortForward) -> bool:
        """Create one port forward. Return False if Scaleway rejects it, or if the gateway does not exist."""
        gateway = await self._id()
        return gateway is not None and not await self._create(gateway, forward)

    async def _create(self, gateway: str, port: PortForward) -> str:
        rule = {"public_port": port.public, "private_ip": port.address, "private_port": port.private}
        try:
            await self._client.post(f"{self._path}/pat-rules", {"gateway_id": gateway, "protocol": "tcp", **rule})
        except ScalewayError as error:
            if error.status not in _REJECTED:
                raise
            return f"{port.address}: {error}"
        return ""

    async def close(self, forwards: Collection[PortForward]) -> int:
        """Delete these port forwards, also if they are suspended, and return how many existed."""
        unwanted = {*forwards, *map(_suspended, forwards)}
        rules = [existing.rule for port, existing in (await self.ports()).items() if port in unwanted]
        for rule in rules:
            try:
                await self._client.delete(f"{self._path}/pat-rules/{rule}")
            except ScalewayError as error:
                if error.status != HTTPStatus.NOT_FOUND:  # Another process may be closing it too.
                    raise
        return len(rules)

    async def suspend(self, forwards: Collection[PortForward]) -> int:
        """Close these port forwards without deleting their rules, and return how many were open.

        A rule has no switch, so it is pointed at a closed port. It keeps the ID by which Pulumi knows it.
        """
        rules = [existing for port, existing in (await self.ports()).items() if port in forwards]
        for rule in rules:
            await self._set_private_port(rule, DISCARD_PORT)
        return len(rules)

    async def resume(self, forwards: Collection[PortForward]) -> None:
        """Open those of the port forwards that are suspended, and create none."""
        await self._resume(forwards, await self.ports())

    async def _resume(
        self, forwards: Collection[PortForward], existing: Mapping[PortForward, PatRule]
    ) -> set[PortForward]:
        resumed = {port for port in forwards if _suspended(port) in existing}
        for port in resumed:
            await self._set_private_port(existing[_suspended(port)], port.private)
        return resumed

    async def _set_private_port(self, rule: PatRule, number: int) -> None:
        await self._client.patch(f"{self._path}/pat-rules/{rule.rule}", {"private_port": number, "protocol": "tcp"})

    async def _id(self) -> str | None:
        async for ip in self._client.listed(f"{self._path}/ips", "ips"):
            if ip["address"] == self._address:
                return ip.get("gateway_id")  # absent while the address is not attached
        return None

    async def _ports(self, gateway: str) -> dict[PortForward, PatRule]:
        rules = self._client.listed(f"{self._path}/pat-rules", "pat_rules", gateway_ids=gateway)
        return {
            PortForward(rule["public_port"], rule["private_ip"], rule["private_port"]): PatRule(
                rule["id"], rule["created_at"]
            )
            async for rule in rules
        }


def _suspended(port: PortForward) -> PortForward:
    return replace(port, private=DISCARD_PORT)


async def default_routes(client: Client, zone: str, network: str) -> dict[str, bool]:
    """Return whether each gateway attached to a private network pushes a default route, by GatewayNetwork ID."""
    attachments = client.listed(
        f"/vpc-gw/v2/zones/{zone}/gateway-networks", "gateway_networks", private_network_ids=network
    )
    return {attachment["id"]: attachment["push_default_route"] async for attachment in attachments}
