"""``addresses.py KUBECONFIG``: print the addresses of each Node, at all of which its machine answers; run in a lab."""

import asyncio
import itertools
import json
import socket
import sys

from tests.e2e.support.nodes import listed

_TALOS = 50000


def main() -> None:
    """Print them as JSON, by name."""
    found = {node.name: sorted(each for each in node.addresses if each != node.name) for node in asyncio.run(listed())}
    for address in itertools.chain(*found.values()):
        socket.create_connection((address, _TALOS), timeout=5).close()
    sys.stdout.write(json.dumps(found))


if __name__ == "__main__":
    main()
