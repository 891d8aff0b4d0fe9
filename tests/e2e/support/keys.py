"""``python -m tests.e2e.support.keys FOLDER ADDRESS [MACHINE...]``: the id, revision and keys of an etcd, as JSON.

``passing`` are the keys that go with the machines of these names or addresses.
``plain`` are the Secrets that are not encrypted.

``FOLDER`` has the PKI of the kubeadm cluster whose etcd it is, or was. Run inside a lab.
"""

import asyncio
import base64
import json
import sys
from pathlib import Path
from typing import Any

from talos_stacks.simulator.machine.etcd_client import Gateway, text
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.pki import Authority, Pair, client_context

PASSING = ("minions", "csinodes", "leases/kube-node-lease", "masterleases")
"""What goes with the machine that it names."""
PROCESSES = ("/registry/pods/", "/registry/leases/kube-system/apiserver-")
"""What runs: each pod is evicted, and the lease that identifies an API server can end with it."""


def member_at(folder: Path, address: str) -> Gateway:
    """Return the way to one member."""
    pki = folder / "pki"
    pair = Pair(*((pki / f"apiserver-etcd-client.{end}").read_bytes() for end in ("crt", "key")))
    return Gateway([address], Client(client_context(Authority((pki / "etcd/ca.crt").read_bytes()).crt, pair)))


async def look(gateway: Gateway, machines: list[str]) -> dict[str, Any]:
    """Ask one member."""
    found = await gateway.call("/v3/kv/range", {"key": text("/registry/"), "range_end": text("/registry0")})
    values = {base64.b64decode(each["key"]).decode(): base64.b64decode(each["value"]) for each in found["kvs"]}
    header = found["header"]

    def under(*kinds: str) -> list[str]:
        return [key for key in values for kind in kinds if key.startswith(f"/registry/{kind}/")]

    return {
        "cluster": header["cluster_id"],
        "revision": int(header["revision"]),
        "keys": [*values],
        "passing": [
            *(key for key in under(*PASSING) if any(each.encode() in values[key] for each in machines)),
            *(key for key in values if key.startswith(PROCESSES)),
        ],
        "plain": [key for key in under("secrets") if not values[key].startswith(b"k8s:enc:secretbox:")],
    }


if __name__ == "__main__":
    sys.stdout.write(json.dumps(asyncio.run(look(member_at(Path(sys.argv[1]), sys.argv[2]), sys.argv[3:]))))
