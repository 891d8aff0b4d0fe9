"""``nodes.py KUBECONFIG``: print what an upgrade left on each Node of a cluster, as JSON; run inside a lab."""

import asyncio
import json
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos.kubernetes import Identity

_PATIENCE = 30.0
"""Seconds: a VIP moves when the machine that holds it goes."""


async def ready(client: Client) -> bool:
    """Whether the API answers at its endpoint now."""
    try:
        return await client.ready()
    except KubernetesError:
        return False


@asynccontextmanager
async def api() -> AsyncIterator[Client]:
    """Ask the cluster of the kubeconfig, as soon as its API answers."""
    kubeconfig = Path(sys.argv[1]).read_text()
    url = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    async with Client(url, Identity.of(kubeconfig).context()) as client:
        async with asyncio.timeout(_PATIENCE):
            while not await ready(client):
                await asyncio.sleep(0.2)
        yield client


async def listed() -> list[nodes.Node]:
    """Return every Node."""
    async with api() as client:
        return list(await nodes.nodes(client))


def marks(node: nodes.Node) -> list[str]:
    """Return whether a Node is cordoned, and the annotations of this project."""
    ours = [key for key in node.annotations if key.startswith("talos-stacks.dev/")]
    return [*(["unschedulable"] if node.unschedulable else []), *ours]


if __name__ == "__main__":
    sys.stdout.write(json.dumps({node.name: marks(node) for node in asyncio.run(listed())}))
