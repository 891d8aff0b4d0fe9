"""Talos API calls that run inside the lab's network, through ``Rehearsal.call``."""

import asyncio
import base64

import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError


async def configure(address: str, config: str) -> None:
    """Send a config to a machine in maintenance mode."""
    async with Client(address, None) as client:
        await client.apply(config)


def _read(talosconfig: str) -> tuple[dict, Credentials]:
    document = yaml.safe_load(talosconfig)
    context = document["contexts"][document["context"]]
    return context, Credentials(*(base64.b64decode(context[key]) for key in ("ca", "crt", "key")))


async def create_cluster(talosconfig: str, configs: dict[str, str]) -> None:
    """Send each machine its config, by address. Bootstrap the first, and wait until all of them answer."""
    for address, config in configs.items():
        await configure(address, config)
    _, credentials = _read(talosconfig)
    for address, call in ((next(iter(configs)), Client.bootstrap), *((address, Client.version) for address in configs)):
        async with Client(address, credentials) as client:
            while True:
                try:
                    await call(client)
                    break
                except TalosError:  # The machine is still booting. A worker also waits for its API certificate.
                    await asyncio.sleep(0.2)


async def reachable_hostnames(talosconfig: str) -> dict[str, str]:
    """Return the hostname at each endpoint and node of a talosconfig, or "" where the credentials do not work."""
    context, credentials = _read(talosconfig)

    async def hostname(address: str) -> str:
        try:
            async with Client(address, credentials) as client:
                return await client.hostname()
        except TalosError:
            return ""

    addresses = sorted({*context["endpoints"], *context.get("nodes", ())})
    return dict(zip(addresses, await asyncio.gather(*map(hostname, addresses)), strict=True))
