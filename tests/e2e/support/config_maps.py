"""``config_maps.py KUBECONFIG [NAME MANAGER KEY=VALUE]``: the ConfigMaps of the namespace default, as JSON.

Run inside a lab. With more arguments somebody else writes to one of them before.
"""

import asyncio
import json
import sys
from pathlib import Path

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.kubernetes import Identity

ALL = "/api/v1/namespaces/default/configmaps"


async def main(file: str, name: str = "", manager: str = "", change: str = "") -> None:
    """Write, then read."""
    kubeconfig = Path(file).read_text()
    url = next(line.split()[-1] for line in kubeconfig.splitlines() if line.strip().startswith("server:"))
    async with Client(url, Identity.of(kubeconfig).context()) as client:
        if name:
            key, _, value = change.partition("=")
            wanted = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {key: value}}
            await client.apply(f"{ALL}/{name}", wanted, manager, force=True)
        found = {each["metadata"]["name"]: each.get("data", {}) for each in (await client.get(ALL))["items"]}
    found.pop("kube-root-ca.crt", None)
    sys.stdout.write(json.dumps(found))


asyncio.run(main(*sys.argv[1:]))
