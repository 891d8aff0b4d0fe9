"""Talos API calls that run inside the lab's network, through ``Rehearsal.call``."""

import asyncio
import base64

import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError


async def configure(address: str, config: str) -> None:
    """Send a config to a machine in maintenance mode."""
    async with Client(address, None) as client:
        await client.apply(config)


async def reachable_hostnames(talosconfig: str) -> dict[str, str]:
    """Return the hostname at each endpoint and node of a talosconfig, or "" where the credentials do not work."""
    document = yaml.safe_load(talosconfig)
    context = document["contexts"][document["context"]]
    credentials = Credentials(*(base64.b64decode(context[key]) for key in ("ca", "crt", "key")))

    async def hostname(address: str) -> str:
        try:
            async with Client(address, credentials) as client:
                return await client.hostname()
        except TalosError:
            return ""

    addresses = sorted({*context["endpoints"], *context.get("nodes", ())})
    return dict(zip(addresses, await asyncio.gather(*map(hostname, addresses)), strict=True))
