"""Join a Talos control plane node to the lab's kubeadm cluster. Arguments: FOLDER ADDRESS NAME ENDPOINT."""

import asyncio
import sys
from dataclasses import replace
from pathlib import Path

from grpclib.client import Channel

from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen.machine_pb2 import ApplyConfigurationRequest
from talos_stacks.machinery import GenerateArgs, KeyPair, generate_configuration, generate_secrets
from talos_stacks.simulator.machine.api.dispatch import METHODS
from tests.simulator.machine.lab import insecure

APPLY = "/machine.MachineService/ApplyConfiguration"
ISSUER = "https://kubernetes.default.svc.cluster.local"
COEXISTENCE_PATCH = f"""\
cluster:
  secretboxEncryptionSecret: {{$patch: delete}}
  apiServer: {{extraArgs: {{service-account-issuer: {ISSUER}, api-audiences: {ISSUER}}}}}
"""
"""Lets the kubeadm API servers read what the Talos one writes, and accept its tokens."""


def configuration(folder: Path, name: str, endpoint: str) -> str:
    """Return a control plane machine config with the kubeadm cluster's CAs and bootstrap token."""

    def pair(file: str) -> KeyPair:
        return KeyPair(*((folder / "pki" / f"{file}.{suffix}").read_text() for suffix in ("crt", "key")))

    secrets = replace(
        generate_secrets("v1.13"),
        bootstrap_token=(folder / "token").read_text().strip(),
        etcd=pair("etcd/ca"),
        k8s=pair("ca"),
        k8s_aggregator=pair("front-proxy-ca"),
        k8s_service_account=KeyPair("", (folder / "pki/sa.key").read_text()),
    )
    hostname = f"apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: {name}\nauto: 'off'\n"
    options = {"talos_version": "v1.13", "kubernetes_version": "1.35.4", "patches": [hostname, COEXISTENCE_PATCH]}
    return generate_configuration(GenerateArgs("old", endpoint, "controlplane", secrets, **options))  # type: ignore[arg-type]


async def apply(address: str, text: str) -> None:
    """Apply a machine config to a node in maintenance mode."""
    handler = METHODS[APPLY]
    channel = Channel(address, 50000, ssl=insecure(), status_details_codec=NoDetails())
    try:
        async with channel.request(APPLY, handler.cardinality, handler.request_type, handler.reply_type) as stream:
            await stream.send_message(ApplyConfigurationRequest(data=text.encode()), end=True)
            await stream.recv_message()
    finally:
        channel.close()


asyncio.run(apply(sys.argv[2], configuration(Path(sys.argv[1]), sys.argv[3], sys.argv[4])))
