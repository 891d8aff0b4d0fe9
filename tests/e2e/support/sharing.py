"""``python -m tests.e2e.support.sharing KUBECONFIG STOP URLS``: API servers write Secrets for one another, all the time.

``URLS`` are those of all, with commas.
"""

import asyncio
import json
import ssl
import sys
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.beside import arguments, ready

SECRETS = "/api/v1/namespaces/default/secrets"
EVERY = 0.1  # seconds


@dataclass
class Shared:
    """How often one read what another one had written, and what servers said that could not."""

    read: int = 0
    unreadable: list[str] = field(default_factory=list)


async def share(urls: str, context: ssl.SSLContext, stop: Path) -> Shared:
    """Let each write in its turn, and all read that and list everything, until the file is there."""
    found, turn = Shared(), 0
    async with AsyncExitStack() as stack:
        servers = [await stack.enter_async_context(Client(url, context)) for url in urls.split(",")]
        for number, server in enumerate(servers):
            await server.post(SECRETS, {"metadata": {"name": f"written-by-{number}"}})
        ready()
        while not stop.exists():
            turn += 1
            number = turn % len(servers)
            path = f"{SECRETS}/written-by-{number}"
            calls = [servers[number].merge(path, {"stringData": {"turn": str(turn)}})]
            calls += [server.get(each) for server in servers for each in (path, SECRETS)]
            for call in calls:
                try:
                    await call
                    found.read += 1
                except KubernetesError as error:  # one that restarts gives no answer, or knows nobody's rights yet
                    if error.status == HTTPStatus.INTERNAL_SERVER_ERROR:
                        found.unreadable.append(str(error))
            await asyncio.sleep(EVERY)
    return found


if __name__ == "__main__":
    sys.stdout.write(json.dumps(vars(asyncio.run(share(*arguments())))))
