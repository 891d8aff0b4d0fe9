"""Talos API calls for ``Rehearsal.call``: what an operator does with talosctl. Most take the text of a talosconfig."""

import asyncio
import base64

import yaml
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.gen import machine_pb2


def _connect(config: str, address: str = "") -> Client:
    """Return a client for a node, by default the talosconfig's first endpoint."""
    document = yaml.safe_load(config)
    context = document["contexts"][document["context"]]
    credentials = Credentials(*(base64.b64decode(context[key]) for key in ("ca", "crt", "key")))
    return Client(address or context["endpoints"][0], credentials)


async def read_machines(config: str, addresses: list[str]) -> dict[str, dict[str, str]]:
    """Return each machine's config and boot ID, by address."""
    machines = {}
    for address in addresses:
        async with _connect(config, address) as client:
            machines[address] = {"config": await client.machine_configuration(), "boot": await client.boot_id()}
    return machines


async def apply_configs(config: str, by_address: dict[str, str], dry_run: bool = False) -> list[str]:
    """Apply machine configs, and return each node's description of the change."""
    details = []
    for address, text in by_address.items():
        async with _connect(config, address) as client:
            details.append((await client.apply(text, dry_run=dry_run)).details)
    return details


async def remove_etcd_member(config: str, address: str, hostname: str) -> None:
    """Have the control plane at ``address`` remove another one from etcd."""
    async with _connect(config, address) as client:
        member = next(member.id for member in await client.etcd_members() if member.hostname == hostname)
        request = machine_pb2.EtcdRemoveMemberByIDRequest(member_id=member)
        while True:
            try:
                await client._machine.EtcdRemoveMemberByID(request)
                return
            except GRPCError as error:
                # etcd rejects the call until it has been connected to every member for five seconds.
                if "unhealthy cluster" not in str(error.message):
                    raise
            await asyncio.sleep(0.1)


async def wipe_ephemeral(config: str, address: str) -> None:
    """Wipe a node's data. It keeps its configuration and rejoins."""
    async with _connect(config, address) as client:
        await client.reset(graceful=False, reboot=True, labels=("EPHEMERAL",))


async def reset_node(config: str, address: str, graceful: bool = True) -> None:
    async with _connect(config, address) as client:
        await client.reset(graceful=graceful, reboot=True)


async def upgrade_talos(config: str, address: str, image: str) -> None:
    async with _connect(config, address) as client:
        await client.upgrade(image)


async def installed_extensions(config: str, addresses: list[str]) -> list[tuple[str, ...]]:
    async def of_node(address: str) -> tuple[str, ...]:
        async with _connect(config, address) as client:
            return await client.extensions()

    return await asyncio.gather(*map(of_node, addresses))
