"""Talos API calls for ``Rehearsal.call``: what an operator does with talosctl. Most take the text of a talosconfig."""

import asyncio
import base64

import yaml
from grpclib.exceptions import GRPCError

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.machinery import (
    GenerateArgs,
    client_certificate,
    generate_configuration,
    generate_secrets,
    talosconfig,
)
from talos_stacks.machinery.importing import import_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.versions import CONTRACT, KUBERNETES, TALOS

_COMMON_PATCH = f"""
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer:
  image: factory.talos.dev/installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:{TALOS}
provisioning:
  diskSelector:
    match: disk.bus_path == "/pci0000:00/0000:00:05.0/virtio2"
---
apiVersion: v1alpha1
kind: SysctlConfig
params:
  vm.nr_hugepages: "64"
---
apiVersion: v1alpha1
kind: KubeletConfig
extraArgs:
  rotate-server-certificates: "true"
---
apiVersion: v1alpha1
kind: RegistryAuthConfig
name: ghcr.io
username: cluster
password: a-secret-of-ghcr
"""
_NODE_PATCH = """
apiVersion: v1alpha1
kind: LinkConfig
name: eth0
addresses: [{{address: {address}/24}}]
routes: [{{gateway: 10.30.0.2}}]
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: {name}
"""


def _connect(config: str, address: str = "") -> Client:
    """Return a client for a node, by default the talosconfig's first endpoint."""
    document = yaml.safe_load(config)
    context = document["contexts"][document["context"]]
    credentials = Credentials(*(base64.b64decode(context[key]) for key in ("ca", "crt", "key")))
    return Client(address or context["endpoints"][0], credentials)


async def create_cluster_manually(addresses: dict[str, str]) -> str:
    """Configure the machines, bootstrap the first as the only control plane, and return the talosconfig."""
    bundle, endpoint = generate_secrets(CONTRACT), next(iter(addresses.values()))
    kubernetes, configs = KUBERNETES.removeprefix("v"), {}
    for name, address in addresses.items():
        role = "controlplane" if address == endpoint else "worker"
        patches = (_COMMON_PATCH, _NODE_PATCH.format(name=name, address=address))
        arguments = GenerateArgs("manual", f"https://{endpoint}:6443", role, bundle, CONTRACT, kubernetes, patches)
        configs[address] = generate_configuration(arguments)
    return await create_cluster_from(write_secrets_yaml(bundle), configs)


async def create_cluster_from(secrets_yaml: str, configs: dict[str, str]) -> str:
    """Send each machine its config, by address. Bootstrap the first, and return a talosconfig."""
    for address, text in configs.items():
        async with Client(address, None) as client:
            await client.apply(text)
    authority = import_secrets_yaml(secrets_yaml).bundle.os
    config = talosconfig("manual", authority.crt, client_certificate(authority), [next(iter(configs))], [*configs])
    for address, call in ((next(iter(configs)), Client.bootstrap), *((address, Client.version) for address in configs)):
        async with _connect(config, address) as client:
            while True:
                try:
                    await call(client)
                    break
                except TalosError:  # The machine is still booting. A worker also waits for its API certificate.
                    await asyncio.sleep(0.2)
    return config


async def read_machines(config: str, addresses: list[str]) -> dict[str, dict[str, str]]:
    """Return each machine's config and boot ID, by address."""
    machines = {}
    for address in addresses:
        async with _connect(config, address) as client:
            machines[address] = {"config": await client.machine_configuration(), "boot": await client.boot_id()}
    return machines


async def apply_configs(config: str, by_address: dict[str, str], dry_run: bool = False) -> list[str]:
    """Apply machine configs, and return each node's description of the change."""
    details = []
    for address, text in by_address.items():
        async with _connect(config, address) as client:
            details.append((await client.apply(text, dry_run=dry_run)).details)
    return details


async def remove_etcd_member(config: str, address: str, hostname: str) -> None:
    """Have the control plane at ``address`` remove another one from etcd."""
    async with _connect(config, address) as client:
        member = next(member.id for member in await client.etcd_members() if member.hostname == hostname)
        request = machine_pb2.EtcdRemoveMemberByIDRequest(member_id=member)
        while True:
            try:
                await client._machine.EtcdRemoveMemberByID(request)
                return
            except GRPCError as error:
                # etcd rejects the call until it has been connected to every member for five seconds.
                if "unhealthy cluster" not in str(error.message):
                    raise
            await asyncio.sleep(0.1)


async def wipe_ephemeral(config: str, address: str) -> None:
    """Wipe a node's data. It keeps its configuration and rejoins."""
    async with _connect(config, address) as client:
        await client.reset(graceful=False, reboot=True, labels=("EPHEMERAL",))


async def reset_node(config: str, address: str, graceful: bool = True) -> None:
    async with _connect(config, address) as client:
        await client.reset(graceful=graceful, reboot=True)


async def upgrade_talos(config: str, address: str, image: str) -> None:
    async with _connect(config, address) as client:
        await client.upgrade(image)


async def installed_extensions(config: str, addresses: list[str]) -> list[tuple[str, ...]]:
    async def of_node(address: str) -> tuple[str, ...]:
        async with _connect(config, address) as client:
            return await client.extensions()

    return await asyncio.gather(*map(of_node, addresses))
