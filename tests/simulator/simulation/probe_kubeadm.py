"""Probe the lab's kubeadm cluster with its admin kubeconfig. Arguments: FOLDER TOKENS.

The first run creates a Secret and a service account token. Every run waits until the cluster has that number of
bootstrap tokens, and prints how the API server sees the two.
"""

import asyncio
import base64
import json
import sys
from pathlib import Path
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core.concurrency import poll

SECRETS = "/api/v1/namespaces/default/secrets"
KUBE_SYSTEM = "/api/v1/namespaces/kube-system/secrets"
TOKEN = "/api/v1/namespaces/default/serviceaccounts/default/token"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"


async def probe(client: Client, token: str) -> dict[str, Any]:
    """Return the Secret's value, the token's user, the Nodes and the API servers."""
    secret = await client.get(f"{SECRETS}/before")
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    slices = await client.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")
    return {
        "secret": base64.b64decode(secret["data"]["key"]).decode(),
        "user": (await client.post(REVIEWS, review))["status"].get("user", {}).get("username"),
        "nodes": [node["metadata"]["name"] for node in (await client.get("/api/v1/nodes"))["items"]],
        "endpoints": sorted(address for endpoint in slices["endpoints"] for address in endpoint["addresses"]),
    }


async def has_tokens(client: Client, count: int) -> bool:
    try:
        tokens = await client.get(KUBE_SYSTEM, fieldSelector="type=bootstrap.kubernetes.io/token")
        return len(tokens["items"]) == count and await client.ready()
    except KubernetesError:
        return False


async def main(folder: Path, tokens: int) -> dict[str, Any]:
    kubeconfig = (folder / "admin.conf").read_text()
    endpoint = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    token_file = folder / "service-account-token"
    async with Client(endpoint, Identity.of(kubeconfig).context()) as client:
        assert await poll(lambda: has_tokens(client, tokens), until=bool, interval=0.5, timeout=240)
        if not token_file.exists():
            await client.post(SECRETS, {"metadata": {"name": "before"}, "stringData": {"key": "value"}})
            response = await client.post(TOKEN, {"spec": {"expirationSeconds": 3600}})
            token_file.write_text(response["status"]["token"])
        return await probe(client, token_file.read_text())


sys.stdout.write(json.dumps(asyncio.run(main(Path(sys.argv[1]), int(sys.argv[2])))))
