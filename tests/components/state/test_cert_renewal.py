"""Client certificates on record that end soon, also those that came of a rotation."""

import base64
import json
from datetime import UTC, datetime, timedelta
from typing import Any

import pulumi

from components.state.cert_renewal import Renewal
from components.state.deployed import SECRET
from talos_stacks.lifecycle.rotation import generate as authorities
from talos_stacks.lifecycle.rotation.spec import AUTHORITIES
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.identity import end_of
from talos_stacks.machinery.secrets import KeyPair

NOW = datetime.now(UTC)
LATE = NOW - timedelta(days=300)
BUNDLE = generate_secrets("v1.6")


def plain(pair: KeyPair) -> dict[str, str]:
    return {"crt": pair.crt, "key": pair.key}


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def secret(value: Any) -> dict[str, str]:
    return {SECRET: "1b47061264138c4ac30d75fd1eb44270", "plaintext": json.dumps(value)}


def state(made: datetime) -> list[dict[str, Any]]:
    """What is on record after a rotation of both CAs, whose clients were made then."""
    first = {"talosFirst": plain(BUNDLE.os), "kubernetesFirst": plain(BUNDLE.k8s)}
    kept = authorities.made({}, {"talos": 1, "kubernetes": 1, "token": 0, "tokenFirst": "", **first})
    talos, kubernetes = (KeyPair(**kept[f"{kind}Pairs"][1]) for kind in AUTHORITIES)
    client = client_certificate(talos, now=made)
    kept["talosClient"] = plain(client)
    kept["kubernetesClient"] = plain(client_certificate(kubernetes, "system:masters", "admin", now=made))
    applied = {
        "clientConfiguration": {"clientCertificate": encoded(client.crt), "clientKey": secret(encoded(client.key))}
    }
    return [
        {
            "type": "talos-lifecycle:index:RotatedSecrets",
            "outputs": {name: secret(each) for name, each in kept.items()},
        },
        {"type": "talos:machine/configurationApply:ConfigurationApply", "inputs": applied},
    ]


def test_clients_of_rotated_cas_are_made_anew_wherever_the_state_has_them() -> None:
    renewal = Renewal()
    migrated = renewal.migrate(pulumi.StateMigrationArgs("urn", state(LATE)))
    assert renewal.done and migrated is not None
    rotated, applied = migrated.new_state
    talos, kubernetes = (json.loads(rotated["outputs"][f"{kind}Client"]["plaintext"]) for kind in AUTHORITIES)
    assert all(end_of(each["crt"]) > NOW + timedelta(days=364) for each in (talos, kubernetes))
    configuration = applied["inputs"]["clientConfiguration"]
    assert configuration["clientCertificate"] == encoded(talos["crt"])
    assert json.loads(configuration["clientKey"]["plaintext"]) == encoded(talos["key"])


def test_clients_that_last_are_left_alone() -> None:
    renewal = Renewal()
    assert renewal.migrate(pulumi.StateMigrationArgs("urn", state(NOW))) is None and not renewal.done


def with_kubeconfig(ca: KeyPair) -> list[dict[str, Any]]:
    """What is on record of machine secrets, and of a kubeconfig that was made with a CA a while ago."""
    client = client_certificate(BUNDLE.os)
    secrets = {
        "clientConfiguration": {"clientCertificate": encoded(client.crt), "clientKey": secret(encoded(client.key))},
        "machineSecrets": secret(
            {
                "certs": {
                    name: {"cert": encoded(pair.crt), "key": encoded(pair.key)}
                    for name, pair in (("os", BUNDLE.os), ("k8s", BUNDLE.k8s))
                }
            }
        ),
    }
    administrator = client_certificate(ca, "system:masters", "admin", now=LATE)
    parts = {"caCertificate": ca.crt, "clientCertificate": administrator.crt, "clientKey": administrator.key}
    known = {name: encoded(text) for name, text in parts.items()}
    raw = f"users: [{{user: {{client-certificate-data: {known['clientCertificate']}}}}}]"
    outputs = {"kubeconfigRaw": secret(raw), "kubernetesClientConfiguration": secret(known)}
    return [
        {"type": "talos:machine/secrets:Secrets", "outputs": secrets},
        {"type": "talos:cluster/kubeconfig:Kubeconfig", "outputs": outputs},
    ]


def test_the_kubeconfig_gets_a_new_certificate_of_the_ca_on_record() -> None:
    migrated = Renewal().migrate(pulumi.StateMigrationArgs("urn", with_kubeconfig(BUNDLE.k8s)))
    assert migrated is not None
    outputs = migrated.new_state[1]["outputs"]
    certificate = json.loads(outputs["kubernetesClientConfiguration"]["plaintext"])["clientCertificate"]
    assert end_of(base64.b64decode(certificate).decode()) > NOW + timedelta(days=364)
    assert certificate in outputs["kubeconfigRaw"]["plaintext"]


def test_a_kubeconfig_of_a_ca_that_is_not_on_record_is_left_alone() -> None:
    other = generate_secrets("v1.6").k8s
    assert Renewal().migrate(pulumi.StateMigrationArgs("urn", with_kubeconfig(other))) is None
