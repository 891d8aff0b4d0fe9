"""``python -m tests.e2e.support.heirs KUBECONFIG STOP``: uses what a cluster's owner had before it moved, all the time.

That is an old kubeconfig, a Secret and a service account's token, through the endpoint, once a second.
"""

import asyncio
import json
import ssl
import sys
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.beside import arguments, ready

SECRETS = "/api/v1/namespaces/default/secrets"
TOKEN = "/api/v1/namespaces/default/serviceaccounts/default/token"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
EVERY, LONGEST = 1.0, 10.0  # seconds
STOPS = (None, HTTPStatus.SERVICE_UNAVAILABLE)


@dataclass
class Uses:
    """``wrong``: answers that were not what was there before.

    ``broken``: calls that were refused, or cut off again and again. One that an API server which stops cuts off or
    turns away is made again, as clients of Kubernetes do.

    ``gap`` is the longest time from one right answer to the next, in seconds; ``revision`` is etcd's highest.
    """

    asked: int = 0
    revision: int = 0
    wrong: list[str] = field(default_factory=list)
    broken: list[str] = field(default_factory=list)
    gap: float = 0.0


async def leave(client: Client) -> str:
    """Make the Secret, and return a token."""
    await client.post(SECRETS, {"metadata": {"name": "before"}, "stringData": {"key": "value"}})
    found = await client.post(TOKEN, {"spec": {"expirationSeconds": 7200}})
    return str(found["status"]["token"])


async def look(client: Client, token: str, found: Uses) -> str:
    """Return what is not as it was; empty where all is."""
    if (await client.get(f"{SECRETS}/before"))["data"] != {"key": "dmFsdWU="}:
        return "another Secret"
    known = found.revision
    revision = int((await client.get("/api/v1/namespaces/none/events"))["metadata"]["resourceVersion"])  # never cached
    if revision < known:
        return f"revision {revision} after {known}"
    found.revision = max(found.revision, revision)
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    status = (await client.post(REVIEWS, review))["status"]
    return "" if status.get("authenticated") else f"the token is refused: {status.get('error')}"


async def use(url: str, context: ssl.SSLContext, stop: Path) -> Uses:
    """Ask until the file is there, each time over a connection of its own."""
    async with Client(url, context) as client:
        token = await leave(client)
    ready()
    clock = asyncio.get_running_loop().time
    found, last, under_way = Uses(), clock(), set[asyncio.Task[None]]()

    async def ask(again: int = 3) -> None:
        nonlocal last
        try:
            async with Client(url, context, timeout=LONGEST) as client:
                if wrong := await look(client, token, found):
                    found.wrong.append(wrong)
                    return
        except KubernetesError as error:
            if again and error.status in STOPS:
                await ask(again - 1)
            else:
                found.broken.append(str(error))
            return
        found.gap, last = max(found.gap, clock() - last), clock()

    while not stop.exists():
        found.asked += 1
        task = asyncio.create_task(ask())
        under_way.add(task)
        task.add_done_callback(under_way.discard)
        await asyncio.sleep(EVERY)
    await asyncio.gather(*under_way)
    found.gap = max(found.gap, clock() - last)
    return found


if __name__ == "__main__":
    sys.stdout.write(json.dumps(vars(asyncio.run(use(*arguments())))))
