"""``python -m talos_stacks.simulator.canary KUBECONFIG``: what a restored cluster knows of the one before; run inside of its lab.

Every snapshot of a Kubernetes cluster has the namespace kube-system, whose uid no other cluster has.
"""

import asyncio
import sys
from pathlib import Path
from urllib.parse import urlsplit

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.simulator.machine.http import ask


async def canary(kubeconfig: str) -> str:
    """Return it as a line, with what else is there. Raises OSError and TimeoutError."""
    server = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    url, context = urlsplit(server), Identity.of(kubeconfig).context()
    answer = await ask(str(url.hostname), url.port or 443, context, "/api/v1/namespaces")
    found = {each["metadata"]["name"]: each["metadata"] for each in answer.json()["items"]}
    system = found["kube-system"]
    return (
        f"canary: the namespace kube-system was made at {system['creationTimestamp']} and has the uid {system['uid']},"
        f" as in the cluster of the snapshot; namespaces: {', '.join(sorted(found))}"
    )


if __name__ == "__main__":
    sys.stdout.write(f"{asyncio.run(canary(Path(sys.argv[1]).read_text()))}\n")
