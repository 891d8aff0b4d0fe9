"""Talos API calls for ``Rehearsal.call``: what an operator does with talosctl. Most take the text of a talosconfig."""

import base64

import yaml

from talos_stacks.clients.talos import Client, Credentials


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


async def reset_node(config: str, address: str) -> None:
    """Erase the config and the data of a node. Talos stays on its disk, and boots into maintenance mode."""
    async with _connect(config, address) as client:
        await client.reset(graceful=False, reboot=True, labels=("STATE", "EPHEMERAL"))
