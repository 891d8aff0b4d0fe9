"""``canaries.py put|get FOLDER ADDRESS [FIRST]``: keys in a lab's etcd, run inside it with a machine's certificates.

``put`` writes one key after the other until it is ended, and prints each number once it is written. ``get`` prints the
numbers that are there.
"""

import asyncio
import sys
from pathlib import Path

from talos_stacks.simulator.machine.etcd_client import Gateway
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.pki import Pair, client_context


async def main(what: str, folder: str, address: str) -> None:
    """Write or read."""
    pki = Path(folder)
    pair = Pair((pki / "client.crt").read_bytes(), (pki / "client.key").read_bytes())
    gateway = Gateway([address], Client(client_context((pki / "ca.crt").read_bytes(), pair)))
    if what == "get":
        for key, value in (await gateway.range("canary/")).items():
            assert value == key.encode() * 50
            sys.stdout.write(f"{key.removeprefix('canary/')}\n")
    number = 0
    while what == "put":
        key = f"canary/{number:06}"
        await gateway.put(key, key.encode() * 50)
        sys.stdout.write(f"{number:06}\n")
        sys.stdout.flush()
        number += 1


asyncio.run(main(*sys.argv[1:]))
