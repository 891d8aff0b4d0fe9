"""The ports of a public gateway that lead into its private networks, and the routes that lead out."""

from collections.abc import Collection
from dataclasses import dataclass
from http import HTTPStatus

from talos_stacks.clients.scaleway.client import Client, ScalewayError

_REFUSED = {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED}


@dataclass(frozen=True)
class Port:
    """A port of the gateway, and where it leads over TCP."""

    public: int
    address: str
    private: int


@dataclass(frozen=True)
class Open:
    """What Scaleway knows of an open port: the id of its rule, and since when there is one."""

    rule: str
    since: str


class Gateway:
    """A gateway by its public address, as it is not always there yet. Every method raises ScalewayError."""

    def __init__(self, client: Client, zone: str, address: str) -> None:
        """Ask nobody yet."""
        self._client = client
        self._address = address
        self._path = f"/vpc-gw/v2/zones/{zone}"

    async def ports(self) -> dict[Port, Open]:
        """Return what is open; nothing without a gateway."""
        gateway = await self._id()
        return await self._ports(gateway) if gateway else {}

    async def open(self, wanted: Collection[Port]) -> str:
        """Open those that are not, if there is a gateway; return why one was refused, such as for want of its machine.

        A port that leads elsewhere is an error: a machine would get what is meant for another.
        """
        gateway, refused = await self._id(), ""
        there = await self._ports(gateway) if gateway else {}
        missing = set(wanted) - there.keys() if gateway else ()
        if taken := {port.public for port in missing} & {port.public for port in there}:
            raise ScalewayError(HTTPStatus.CONFLICT, f"port {min(taken)} leads elsewhere: delete its rule")
        for port in missing:
            rule = {"public_port": port.public, "private_ip": port.address, "private_port": port.private}
            try:
                await self._client.post(f"{self._path}/pat-rules", {"gateway_id": gateway, "protocol": "tcp", **rule})
            except ScalewayError as error:
                if error.status not in _REFUSED:
                    raise
                refused = f"{port.address}: {error}"
        return refused

    async def shut(self, wanted: Collection[Port]) -> int:
        """Shut those that are open, and return how many these were."""
        found = [each.rule for port, each in (await self.ports()).items() if port in wanted]
        for rule in found:
            await self._client.delete(f"{self._path}/pat-rules/{rule}")
        return len(found)

    async def _id(self) -> str | None:
        async for each in self._client.listed(f"{self._path}/ips", "ips"):
            if each["address"] == self._address:
                return str(each["gateway_id"] or "") or None
        return None

    async def _ports(self, gateway: str) -> dict[Port, Open]:
        rules = self._client.listed(f"{self._path}/pat-rules", "pat_rules", gateway_ids=gateway)
        return {
            Port(rule["public_port"], rule["private_ip"], rule["private_port"]): Open(rule["id"], rule["created_at"])
            async for rule in rules
        }


async def default_routes(client: Client, zone: str, network: str) -> dict[str, bool]:
    """Return for each connection of a gateway to a private network, by its id, whether it pushes a default route."""
    found = client.listed(f"/vpc-gw/v2/zones/{zone}/gateway-networks", "gateway_networks", private_network_ids=network)
    return {each["id"]: each["push_default_route"] async for each in found}
