"""``architectures.py KUBECONFIG``: print what processors each Node says that it has, as JSON; run inside a lab."""

import asyncio
import json
import sys

from tests.e2e.support.nodes import api


async def main() -> dict[str, str]:
    """Return them by name."""
    async with api() as client:
        found = [each["metadata"] for each in (await client.get("/api/v1/nodes"))["items"]]
    return {each["name"]: each["labels"]["kubernetes.io/arch"] for each in found}


if __name__ == "__main__":
    sys.stdout.write(json.dumps(asyncio.run(main())))
