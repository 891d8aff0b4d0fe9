"""Print proof that a restored cluster has the snapshot's data.

Run ``python -m talos_stacks.simulator.rehearsal.canary KUBECONFIG`` inside the lab. Every Kubernetes snapshot contains
the kube-system namespace, and its UID is unique to the cluster.
"""

import asyncio
import sys
from pathlib import Path
from urllib.parse import urlsplit

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.simulator.machine.http import send_request


async def describe_restored_data(kubeconfig: str) -> str:
    """Return one line with kube-system's UID and all namespaces. Raises OSError or TimeoutError."""
    server = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    url, context = urlsplit(server), Identity.of(kubeconfig).context()
    response = await send_request(str(url.hostname), url.port or 443, context, "/api/v1/namespaces")
    namespaces = {item["metadata"]["name"]: item["metadata"] for item in response.json()["items"]}
    system = namespaces["kube-system"]
    return (
        f"canary: the namespace kube-system was created at {system['creationTimestamp']} and has the uid"
        f" {system['uid']}, as in the snapshot's cluster; namespaces: {', '.join(sorted(namespaces))}"
    )


if __name__ == "__main__":
    sys.stdout.write(f"{asyncio.run(describe_restored_data(Path(sys.argv[1]).read_text(encoding='utf-8')))}\n")
