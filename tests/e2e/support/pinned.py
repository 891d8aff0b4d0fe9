"""``pinned.py KUBECONFIG NODE``: two pods that run on one Node alone, behind a budget of one; without NODE, anywhere.

A drain of that Node ends one of them, and has to wait for it to run elsewhere before it may end the other.
"""

import asyncio
import sys
from pathlib import Path

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.kubernetes import Identity

LABELS = {"app": "pinned"}
SELECTOR = {"matchLabels": LABELS}
CONTAINER = {"name": "pinned", "image": "registry.example.internal/pinned:1"}
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"


async def main(kubeconfig: str, node: str = "") -> None:
    """Make them, or let them go; wait until two of them run."""
    url = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    async with Client(url, Identity.of(kubeconfig).context()) as client:
        if node:
            pod = {"containers": [CONTAINER], "nodeSelector": {"kubernetes.io/hostname": node}}
            template = {"metadata": {"labels": LABELS}, "spec": pod}
            spec = {"replicas": 2, "selector": SELECTOR, "template": template}
            await client.post(DEPLOYMENTS, {"metadata": {"name": "pinned"}, "spec": spec})
            await client.post(
                BUDGETS, {"metadata": {"name": "pinned"}, "spec": {"minAvailable": 1, "selector": SELECTOR}}
            )
        else:
            await client.merge(f"{DEPLOYMENTS}/pinned", {"spec": {"template": {"spec": {"nodeSelector": None}}}})
        async with asyncio.timeout(60):
            while (await client.get(f"{BUDGETS}/pinned")).get("status", {}).get("disruptionsAllowed") != 1:
                await asyncio.sleep(0.2)


asyncio.run(main(Path(sys.argv[1]).read_text(), *sys.argv[2:]))
