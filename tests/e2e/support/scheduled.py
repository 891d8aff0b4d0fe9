"""``scheduled.py KUBECONFIG``: wait until every Deployment has its pods and every Node is ready; print what there is.

As JSON: provider ids, taints, RuntimeClasses. Run inside a lab.
"""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.kubernetes import Identity

PATIENCE = 120.0
"""Seconds."""
NOT_READY = "node.kubernetes.io/not-ready"
"""The taint of a Node whose kubelet has not said yet that it is ready, or is late to say so."""


async def unready(client: Client) -> list[str]:
    """Return the Deployments some of whose pods do not run, and the Nodes that take none."""
    deployments = (await client.get("/apis/apps/v1/deployments"))["items"]
    found = [each for each in deployments if each["status"].get("availableReplicas") != each["spec"]["replicas"]]
    nodes = (await client.get("/api/v1/nodes"))["items"]
    found += [each for each in nodes if any(taint["key"] == NOT_READY for taint in each["spec"].get("taints", ()))]
    return [each["metadata"]["name"] for each in found]


async def main(kubeconfig: str) -> dict[str, Any]:
    """Return the provider ids of the Nodes, all their taints, and the RuntimeClasses."""
    url = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    async with Client(url, Identity.of(kubeconfig).context()) as client:
        left = ["all"]
        try:
            async with asyncio.timeout(PATIENCE):
                while left := await unready(client):
                    await asyncio.sleep(0.2)
        except TimeoutError:
            sys.exit(f"not ready: {', '.join(left)}")
        nodes = (await client.get("/api/v1/nodes"))["items"]
        classes = (await client.get("/apis/node.k8s.io/v1/runtimeclasses"))["items"]
    return {
        "providers": {node["metadata"]["name"]: node["spec"].get("providerID", "") for node in nodes},
        "taints": sorted({taint["key"] for node in nodes for taint in node["spec"].get("taints", ())}),
        "runtimeClasses": sorted(each["metadata"]["name"] for each in classes),
    }


sys.stdout.write(json.dumps(asyncio.run(main(Path(sys.argv[1]).read_text()))))
