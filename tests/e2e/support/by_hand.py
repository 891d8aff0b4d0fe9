"""A cluster as somebody makes it with talosctl; run inside of a lab.

Arguments: the folder to write a talosconfig to, then NAME=ADDRESS of each machine, the control plane first.
"""

import asyncio
import sys
from pathlib import Path

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.machinery import (
    GenerateArgs,
    client_certificate,
    generate_configuration,
    generate_secrets,
    talosconfig,
)

COMMON = """
machine:
  install:
    image: factory.talos.dev/installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.13.9
    diskSelector: {busPath: "/pci0000:00/0000:00:05.0/virtio2/"}
  sysctls: {vm.nr_hugepages: "64"}
  kubelet: {extraArgs: {rotate-server-certificates: "true"}}
  registries: {config: {ghcr.io: {auth: {username: cluster, password: a-secret-of-ghcr}}}}
"""
OWN = """
machine:
  network:
    interfaces: [{{interface: eth0, addresses: [{address}/24], routes: [{{network: 0.0.0.0/0, gateway: 10.30.0.2}}]}}]
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: {name}
"""


async def main(folder: Path, machines: dict[str, str]) -> None:
    """Give every machine its configuration, and start etcd on the first."""
    bundle = generate_secrets("v1.13")
    (plane, *_), endpoint = machines, next(iter(machines.values()))
    admin = client_certificate(bundle.os)
    credentials = Credentials(*(pem.encode() for pem in (bundle.os.crt, admin.crt, admin.key)))
    for name, address in machines.items():
        kind = "controlplane" if name == plane else "worker"
        patches = (COMMON, OWN.format(name=name, address=address))
        text = generate_configuration(
            GenerateArgs("by-hand", f"https://{endpoint}:6443", kind, bundle, "v1.13", "1.35.0", patches)
        )
        async with Client(address, None, name=name) as client:
            await client.apply(text)
    (folder / "talosconfig").write_text(talosconfig("by-hand", bundle.os.crt, admin, [endpoint], [*machines.values()]))
    async with Client(endpoint, credentials, name=plane) as client:
        while True:
            try:
                await client.bootstrap()
                return
            except TalosError:  # it installs, and boots
                await asyncio.sleep(0.2)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), dict(each.split("=", 1) for each in sys.argv[2:])))
