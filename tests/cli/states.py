"""Pulumi states as the CLI exports them, and as the commands read them."""

import base64
import json
from dataclasses import replace
from typing import Any

from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets

SIGNATURE = "4dabf18193072939515e22adb298388d"


def secret(value: Any) -> dict[str, str]:
    return {SIGNATURE: "1b47061264138c4ac30d75fd1eb44270", "plaintext": json.dumps(value)}


def pair(key_pair: KeyPair) -> dict[str, Any]:
    return {
        "cert": base64.b64encode(key_pair.crt.encode()).decode(),
        "key": secret(base64.b64encode(key_pair.key.encode()).decode()),
    }


def exported(bundle: Bundle, client: KeyPair) -> dict[str, Any]:
    """Return a state as Pulumi exports it, with one key in the spelling of old provider plugins."""
    outputs = {
        "machineSecrets": {
            "cluster": {"id": bundle.cluster_id, "secret": secret(bundle.cluster_secret)},
            "secrets": secret(
                {
                    "bootstrap_token": bundle.bootstrap_token,
                    "secretboxEncryptionSecret": bundle.secretbox_encryption_secret,
                }
            ),
            "trustdinfo": {"token": secret(bundle.trustd_token)},
            "certs": {
                "etcd": pair(bundle.etcd),
                "k8s": pair(bundle.k8s),
                "k8sAggregator": pair(bundle.k8s_aggregator),
                "k8sServiceaccount": {
                    "key": secret(base64.b64encode(bundle.k8s_service_account.key.encode()).decode())
                },
                "os": pair(bundle.os),
            },
        },
        "clientConfiguration": {
            "caCertificate": base64.b64encode(bundle.os.crt.encode()).decode(),
            "clientCertificate": base64.b64encode(client.crt.encode()).decode(),
            "clientKey": secret(base64.b64encode(client.key.encode()).decode()),
        },
    }
    resources = [
        {"type": "pulumi:pulumi:Stack"},
        {"type": "talos:machine/secrets:Secrets", "delete": True, "outputs": {"machineSecrets": {}}},
        {"type": "talos:machine/secrets:Secrets", "outputs": outputs},
    ]
    return {"version": 3, "deployment": {"resources": resources}}


def deployed_state(bundle: Bundle, credentials: Credentials, config=None) -> DeployedState:
    """Return a state that has secrets, and no nodes."""
    secrets = DeployedSecrets(bundle, credentials, credentials.crt)
    return DeployedState(secrets=secrets, config={} if config is None else config)


def with_configs(state: DeployedState, configs: dict[str, str]) -> DeployedState:
    """Return the state with these nodes and applied configs. A node that it has keeps its address."""
    nodes = {
        name: AppliedConfig(f"::::::{name}", state.addresses.get(name, ""), text) for name, text in configs.items()
    }
    return replace(state, nodes=nodes)
