"""``restore_machines.py STATE``: bring the lab's machines to where an exported Pulumi state says they are.

Run it inside a lab. It registers the schematics, applies each machine config and bootstraps etcd, without Pulumi.
"""

import asyncio
import base64
import json
import sys
from pathlib import Path
from urllib.request import urlopen

import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.machinery import KeyPair, client_certificate


async def main(resources):
    by_urn = {resource["urn"]: resource for resource in resources}
    for schematic in (resource for resource in resources if resource["type"].endswith(":Schematic")):
        factory = by_urn[schematic["provider"].rpartition("::")[0]]["inputs"]["imageFactoryUrl"]
        urlopen(f"{factory}/schematics", schematic["inputs"]["schematic"].encode()).close()
    configs = {
        resource["inputs"]["node"]: json.loads(resource["inputs"]["machineConfigurationInput"]["plaintext"])
        for resource in resources
        if resource["type"].endswith(":ConfigurationApply")
    }
    for address, config in configs.items():
        async with Client(address, None, name=address) as client:
            await client.apply(config)
    (first,) = (resource["inputs"]["node"] for resource in resources if resource["type"].endswith(":Bootstrap"))
    encoded = next(yaml.safe_load_all(configs[first]))["machine"]["ca"]
    ca = KeyPair(*(base64.b64decode(encoded[part]).decode() for part in ("crt", "key")))
    admin = client_certificate(ca)
    credentials = Credentials(*(pem.encode() for pem in (ca.crt, admin.crt, admin.key)))
    async with asyncio.timeout(60), Client(first, credentials, name=first) as client:
        while True:
            try:
                await client.bootstrap()
                return
            except TalosError:  # still installing or booting
                await asyncio.sleep(0.2)


if __name__ == "__main__":
    asyncio.run(main(json.loads(Path(sys.argv[1]).read_text())["deployment"]["resources"]))
