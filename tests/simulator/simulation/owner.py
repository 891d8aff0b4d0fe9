"""``owner.py FOLDER [ADDRESS ...]``: use a kubeadm cluster with what its owner has; run inside a lab.

The first run leaves a Secret and a service account's token; every run prints what each API server says of them.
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


async def look(client: Client, token: str) -> dict[str, Any]:
    """Return the Secret's value, whose token it is, the Nodes, how many bootstrap tokens, and the API servers."""
    secret = await client.get(f"{SECRETS}/before")
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    slices = await client.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")
    return {
        "secret": base64.b64decode(secret["data"]["key"]).decode(),
        "user": (await client.post(REVIEWS, review))["status"].get("user", {}).get("username"),
        "nodes": [node["metadata"]["name"] for node in (await client.get("/api/v1/nodes"))["items"]],
        "tokens": len((await client.get(KUBE_SYSTEM, fieldSelector="type=bootstrap.kubernetes.io/token"))["items"]),
        "endpoints": sorted(address for each in slices["endpoints"] for address in each["addresses"]),
    }


async def main(folder: Path, addresses: list[str]) -> dict[str, Any]:
    """Return what the endpoint says, or each of these addresses."""
    kubeconfig = (folder / "admin.conf").read_text()
    endpoint = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    context, kept = Identity.of(kubeconfig).context(), folder / "service-account-token"
    if not kept.exists():
        async with Client(endpoint, context) as client:
            await client.post(SECRETS, {"metadata": {"name": "before"}, "stringData": {"key": "value"}})
            answer = await client.post(TOKEN, {"spec": {"expirationSeconds": 3600}})
            kept.write_text(answer["status"]["token"])
    found = {}
    for url in [f"https://{address}:6443" for address in addresses] or [endpoint]:
        async with Client(url, context) as client:
            found[url] = await look(client, kept.read_text())
    return found


sys.stdout.write(json.dumps(asyncio.run(main(Path(sys.argv[1]), sys.argv[2:]))))
