"""``python -m tests.e2e.support.watching KUBECONFIG STOP``: how few pods of a Deployment ever ran.

It has two pods and a budget of one.
"""

import asyncio
import json
import ssl
import sys
from http import HTTPStatus
from pathlib import Path

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.beside import arguments, ready

LABELS = {"app": "web"}
SELECTOR = {"matchLabels": LABELS}
CONTAINER = {"name": "web", "image": "registry.example.internal/web:1"}
DEPLOYMENT = {
    "replicas": 2,
    "selector": SELECTOR,
    "template": {"metadata": {"labels": LABELS}, "spec": {"containers": [CONTAINER]}},
}
EVERY = 0.2  # seconds


async def running(client: Client) -> int:
    """Return how many pods run and are not about to go."""
    pods = (await client.get("/api/v1/namespaces/default/pods", labelSelector="app=web"))["items"]
    return sum(pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"] for pod in pods)


async def make(client: Client) -> None:
    """Make the Deployment and its budget unless they are there, and wait until a pod may go."""
    for kind, spec in (
        ("apps/v1/namespaces/default/deployments", DEPLOYMENT),
        ("policy/v1/namespaces/default/poddisruptionbudgets", {"minAvailable": 1, "selector": SELECTOR}),
    ):
        try:
            await client.post(f"/apis/{kind}", {"metadata": {"name": "web"}, "spec": spec})
        except KubernetesError as error:
            if error.status != HTTPStatus.CONFLICT:
                raise
    while await running(client) < 2 or not await lets_one_go(client):
        await asyncio.sleep(EVERY)


async def lets_one_go(client: Client) -> bool:
    """Tell whether Kubernetes has counted the pods: before that the budget lets none go."""
    budget = await client.get("/apis/policy/v1/namespaces/default/poddisruptionbudgets/web")
    return bool(budget.get("status", {}).get("disruptionsAllowed"))


async def watch(url: str, context: ssl.SSLContext, stop: Path) -> dict[str, int]:
    """Look until the file is there."""
    async with Client(url, context) as client:
        await make(client)
    ready()
    fewest, looks = 2, 0
    while not stop.exists():
        try:
            # A connection of its own each time: one that is kept could lead to a machine that is gone.
            async with Client(url, context, timeout=1.0) as client:
                fewest, looks = min(fewest, await running(client)), looks + 1
        except KubernetesError:
            pass  # who asks all the time counts that
        await asyncio.sleep(EVERY)
    return {"fewest": fewest, "looks": looks}


if __name__ == "__main__":
    sys.stdout.write(json.dumps(asyncio.run(watch(*arguments()))))
