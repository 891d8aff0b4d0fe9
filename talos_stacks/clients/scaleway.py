"""A small Scaleway client, for the calls on Instances and Public Gateways that the provider does not cover."""

import itertools
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from typing import Any, override

from talos_stacks.clients.http_clients import JsonClient, async_client
from talos_stacks.clients.rejected_logins import describe_rejection
from talos_stacks.core.concurrency import poll
from talos_stacks.core.ports import PortForward
from talos_stacks.core.secrets.masking import masked_line

__all__ = ["Client", "ScalewayError"]

API = "https://api.scaleway.com"
TIMEOUT = 20.0  # seconds, for each request
_MAX_MESSAGE = 200  # characters
_PAGE_SIZE = 100  # Scaleway's maximum


class ScalewayError(Exception):
    """A failed Scaleway request. ``status`` is None if no response arrived. The message never contains the key."""

    def __init__(self, status: int | None, said: str) -> None:
        self.status = status
        super().__init__(f"Scaleway: {masked_line(said, _MAX_MESSAGE)}")


class Client(JsonClient):
    """An async context manager for Scaleway API requests. Every method raises ScalewayError."""

    _credential_header = "X-Auth-Token"

    def __init__(self, secret_key: str, *, timeout: float = TIMEOUT) -> None:
        """``timeout`` is in seconds, for each request."""
        headers = {self._credential_header: secret_key}
        super().__init__(async_client(base_url=API, headers=headers, timeout=timeout))

    async def get(self, path: str) -> dict[str, Any]:
        """Read a resource."""
        return await self._request_json("GET", path)

    async def listed(self, path: str, key: str, **query: str) -> AsyncIterator[dict[str, Any]]:
        """Yield the entries under ``key`` from every page of a list."""
        async for page in self._pages(path, key, query):
            for entry in page:
                yield entry

    async def catalog(self, path: str, key: str) -> dict[str, Any]:
        """Return the entries under ``key`` from every page of a list that is an object, by name."""
        return {name: entry async for page in self._pages(path, key, {}) for name, entry in page.items()}

    async def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create a resource."""
        return await self._request_json("POST", path, json=body)

    async def patch(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Change some fields of a resource."""
        return await self._request_json("PATCH", path, json=body)

    async def delete(self, path: str) -> None:
        """Delete a resource. Like Scaleway's SDK, this sends an empty object to IPAM."""
        await self._request("DELETE", path, json={} if path.startswith("/ipam/") else None)

    async def _pages(self, path: str, key: str, query: Mapping[str, str]) -> AsyncIterator[Any]:
        """Yield each page. The Instance API has its own name for the page size, and sends the total in a header."""
        size, count = {"per_page" if path.startswith("/instance/") else "page_size": _PAGE_SIZE}, 0
        for page in itertools.count(1):
            response = await self._request("GET", path, params={**query, "page": page, **size})
            try:
                body = response.json()
                entries, total = body[key], int(response.headers.get("x-total-count") or body.get("total_count", 0))
            except ValueError, KeyError, TypeError:
                raise ScalewayError(response.status_code, f"the response to GET {path} is not a list") from None
            yield entries
            count += len(entries)
            if not entries or count >= total:
                return

    @override
    def _error(self, status: int | None, message: str, body: Mapping[str, Any]) -> ScalewayError:
        if status == HTTPStatus.UNAUTHORIZED:
            message = describe_rejection(message, "scalewaySecretKey")
        return ScalewayError(status, message)


_POLL_INTERVAL = 2.0  # seconds
_POLLS = 150
_ROOT_SLOT = "0"


@dataclass(frozen=True)
class ServerType:
    architecture: str
    """The name that Talos uses: amd64 or arm64."""
    cpus: int
    memory: int
    """The memory in bytes."""


@dataclass(frozen=True)
class ScalewayInstance:
    """An existing Instance."""

    id: str
    name: str
    tags: tuple[str, ...]
    volumes: frozenset[str]
    """The IDs of the attached volumes, without the root volume."""
    private_nics: Mapping[str, str]
    """The ID of each NIC's private network, by the NIC's ID."""
    public_addresses: tuple[str, ...]
    image: str | None
    """The name of the image that it was created from, or None if that no longer exists."""
    is_protected: bool
    """Whether Scaleway rejects stopping and deleting it."""
    state: str
    """Scaleway's word, such as ``running``, ``stopped``, ``stopped in place`` or ``locked``."""


async def server_types(client: Client, zone: str) -> dict[str, ServerType]:
    offers = await client.catalog(f"/instance/v1/zones/{zone}/products/servers", "servers")
    return {
        name: ServerType("amd64" if offer["arch"] == "x86_64" else offer["arch"], offer["ncpus"], offer["ram"])
        for name, offer in offers.items()
    }


async def shortages(client: Client, zone: str) -> set[str]:
    """Return the names of the Instance types that are out of stock in a zone."""
    stock = await client.catalog(f"/instance/v1/zones/{zone}/products/servers/availability", "servers")
    return {name for name, entry in stock.items() if entry["availability"] == "shortage"}


async def list_servers(client: Client, zone: str, project: str) -> list[ScalewayInstance]:
    servers = client.listed(f"/instance/v1/zones/{zone}/servers", "servers", project=project)
    return [_parse_server(server) async for server in servers]


async def get_server(client: Client, zone: str, server_id: str) -> ScalewayInstance | None:
    """Return an Instance, or None if it does not exist."""
    body = await _when_ready(client, f"/instance/v1/zones/{zone}/servers/{server_id}", lambda _: True)
    return _parse_server(body["server"]) if body else None


def _parse_server(server: dict[str, Any]) -> ScalewayInstance:
    return ScalewayInstance(
        server["id"],
        server["name"],
        tuple(server["tags"]),
        frozenset(volume["id"] for slot, volume in server["volumes"].items() if slot != _ROOT_SLOT),
        image=server["image"].get("name", "") if server["image"] else None,
        is_protected=server["protected"],
        state=server["state"],
        private_nics={nic["id"]: nic["private_network_id"] for nic in server["private_nics"]},
        public_addresses=tuple(address["address"] for address in server.get("public_ips") or ()),
    )


async def attach_volume(client: Client, zone: str, server_id: str, volume_id: str) -> None:
    """Attach a block storage volume to an Instance, unless it is attached. Its other volumes stay."""
    server = await get_server(client, zone, server_id)
    if server is None or volume_id not in server.volumes:
        body = {"volume_id": volume_id, "volume_type": "sbs_volume"}
        await client.post(f"/instance/v1/zones/{zone}/servers/{server_id}/attach-volume", body)
    await _wait_for_volume(client, zone, volume_id, lambda volume: volume["status"] == "in_use")


async def grow_volume(client: Client, zone: str, volume_id: str, size: int) -> None:
    """Return once a block storage volume has at least ``size`` bytes."""
    path = f"/block/v1/zones/{zone}/volumes/{volume_id}"
    if (await client.get(path))["size"] < size:
        await client.patch(path, {"size": size})
    await _wait_for_volume(
        client, zone, volume_id, lambda volume: volume["size"] >= size and volume["status"] == "in_use"
    )


async def _wait_for_volume(
    client: Client, zone: str, volume_id: str, is_ready: Callable[[dict[str, Any]], bool]
) -> None:
    if await _when_ready(client, f"/block/v1/zones/{zone}/volumes/{volume_id}", is_ready) is None:
        message = f"the volume {volume_id} does not exist in {zone}; run `talos-stacks up --refresh`"
        raise ScalewayError(HTTPStatus.NOT_FOUND, message)


async def delete_server(client: Client, zone: str, server_id: str) -> None:
    """Delete an Instance and its root volume on block storage. Scaleway only detaches block storage volumes."""
    path = f"/instance/v1/zones/{zone}/servers/{server_id}"
    body = await _when_ready(client, path, lambda body: body["server"]["state"] not in ("starting", "stopping"))
    if body is None:
        return
    server = body["server"]
    if server["state"] == "stopped":  # Only a running Instance can be terminated, and only a stopped one deleted.
        await client.delete(path)
    else:
        await client.post(f"{path}/action", {"action": "terminate"})
    volume_id = server["volumes"][_ROOT_SLOT]["id"]
    root = f"/block/v1/zones/{zone}/volumes/{volume_id}"
    try:
        await _when_ready(client, path, lambda _: False)
        if await _when_ready(client, root, lambda volume: volume["status"] == "available"):
            await client.delete(root)
    except ScalewayError as error:
        # Once the Instance is gone, nothing leads a later run to the volume.
        cause = str(error).removeprefix("Scaleway: ")
        raise ScalewayError(error.status, f"delete its root volume {volume_id} yourself: {cause}") from None


async def _when_ready(client: Client, path: str, is_ready: Callable[[dict[str, Any]], bool]) -> dict[str, Any] | None:
    """Return a resource once it is ready, or None once it is gone."""
    try:
        body = await poll(partial(client.get, path), until=is_ready, interval=_POLL_INTERVAL, attempts=_POLLS)
    except ScalewayError as error:
        if error.status == HTTPStatus.NOT_FOUND:
            return None
        raise
    if not is_ready(body):
        raise ScalewayError(None, f"{path} is still busy after {_POLLS * _POLL_INTERVAL:.0f} seconds")
    return body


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
        ports = {}
        async for rule in rules:
            forward = PortForward(rule["public_port"], rule["private_ip"], rule["private_port"])
            ports[forward] = PatRule(rule["id"], rule["created_at"])
        return ports


def _suspended(port: PortForward) -> PortForward:
    return replace(port, private=DISCARD_PORT)


async def default_routes(client: Client, zone: str, network: str) -> dict[str, bool]:
    """Return whether each gateway attached to a private network pushes a default route, by GatewayNetwork ID."""
    attachments = client.listed(
        f"/vpc-gw/v2/zones/{zone}/gateway-networks", "gateway_networks", private_network_ids=network
    )
    return {attachment["id"]: attachment["push_default_route"] async for attachment in attachments}
