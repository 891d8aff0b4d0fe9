"""Scaleway Instances and their types. All functions raise ScalewayError."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.scaleway.client import Client, ScalewayError
from talos_stacks.core.concurrency import poll

_POLL_INTERVAL = 2.0  # seconds
_POLLS = 150
_ROOT_SLOT = "0"


@dataclass(frozen=True)
class ServerType:
    """An Instance type."""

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
    """Return the Instance types of a zone by name."""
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
    """Return a project's Instances in a zone."""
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
