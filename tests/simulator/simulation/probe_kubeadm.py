"""Probe the lab's kubeadm cluster with its admin kubeconfig. Arguments: FOLDER [ADDRESS ...].

The first run creates a Secret and a service account token. Every run prints how each API server sees them.
"""

import asyncio
import base64
import json
import sys
from pathlib import Path
from typing import Any

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.kubernetes import Identity

SECRETS = "/api/v1/namespaces/default/secrets"
KUBE_SYSTEM = "/api/v1/namespaces/kube-system/secrets"
TOKEN = "/api/v1/namespaces/default/serviceaccounts/default/token"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"


async def probe(client: Client, token: str) -> dict[str, Any]:
    """Return the Secret's value, the token's user, the Nodes, the number of bootstrap tokens and the API servers."""
    secret = await client.get(f"{SECRETS}/before")
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    slices = await client.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")
    return {
        "secret": base64.b64decode(secret["data"]["key"]).decode(),
        "user": (await client.post(REVIEWS, review))["status"].get("user", {}).get("username"),
        "nodes": [node["metadata"]["name"] for node in (await client.get("/api/v1/nodes"))["items"]],
        "tokens": len((await client.get(KUBE_SYSTEM, fieldSelector="type=bootstrap.kubernetes.io/token"))["items"]),
        "endpoints": sorted(address for endpoint in slices["endpoints"] for address in endpoint["addresses"]),
    }


async def main(folder: Path, addresses: list[str]) -> dict[str, Any]:
    """Probe the API server at each address, or the cluster endpoint if there are none."""
    kubeconfig = (folder / "admin.conf").read_text()
    endpoint = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    context, token_file = Identity.of(kubeconfig).context(), folder / "service-account-token"
    if not token_file.exists():
        async with Client(endpoint, context) as client:
            await client.post(SECRETS, {"metadata": {"name": "before"}, "stringData": {"key": "value"}})
            response = await client.post(TOKEN, {"spec": {"expirationSeconds": 3600}})
            token_file.write_text(response["status"]["token"])
    results = {}
    for url in [f"https://{address}:6443" for address in addresses] or [endpoint]:
        async with Client(url, context) as client:
            results[url] = await probe(client, token_file.read_text())
    return results


sys.stdout.write(json.dumps(asyncio.run(main(Path(sys.argv[1]), sys.argv[2:]))))
