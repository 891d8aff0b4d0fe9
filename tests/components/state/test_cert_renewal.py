"""Renewal of client certificates in the state, including those from a CA rotation."""

import base64
import json
from datetime import UTC, datetime, timedelta
from typing import Any

import pulumi
from talos_stacks.components.state.migrations import CertRenewal

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.lifecycle.rotation import steps
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.state import SIGNATURE_KEY
from talos_stacks.state.resource import CLIENT_CA_KINDS
from tests.components.mocked import run_program
from tests.e2e.support.small import small_cluster
from tests.state.replacement import UNFINISHED

NOW = datetime.now(UTC)
LONG_AGO = NOW - timedelta(days=300)
BUNDLE = generate_secrets("v1.6")


def as_properties(pair: KeyPair) -> dict[str, str]:
    return {"crt": pair.crt, "key": pair.key}


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def secret(value: Any) -> dict[str, str]:
    return {SIGNATURE_KEY: "1b47061264138c4ac30d75fd1eb44270", "plaintext": json.dumps(value)}


def state(issued: datetime) -> list[dict[str, Any]]:
    """Return the state after a rotation of both CAs, with client certificates issued at that time."""
    originals = {"talosFirst": as_properties(BUNDLE.os), "kubernetesFirst": as_properties(BUNDLE.k8s)}
    originals |= {"etcdFirst": as_properties(BUNDLE.etcd), "tokenFirst": "", "contract": "v1.15"}
    outputs = steps.generate_secrets({}, {"talos": 1, "kubernetes": 1, "etcd": 0, "token": 0, **originals})
    talos, kubernetes = (KeyPair(**outputs[f"{kind}Pairs"][1]) for kind in CLIENT_CA_KINDS)
    client = client_certificate(talos, now=issued)
    outputs["talosClient"] = as_properties(client)
    outputs["kubernetesClient"] = as_properties(client_certificate(kubernetes, "system:masters", "admin", now=issued))
    applied = {
        "node": "10.30.0.111",
        "clientConfiguration": {"clientCertificate": encoded(client.crt), "clientKey": secret(encoded(client.key))},
    }
    return [
        {
            "type": "talos-lifecycle:index:RotatedSecrets",
            "outputs": {name: secret(value) for name, value in outputs.items()},
        },
        {"type": "talos:machine/configurationApply:ConfigurationApply", "inputs": applied},
    ]


def test_rotated_client_certificates_are_renewed_everywhere_in_the_state() -> None:
    renewal = CertRenewal()
    migrated = renewal.migrate(pulumi.StateMigrationArgs("urn", state(LONG_AGO)))
    assert renewal.renewed and migrated is not None
    rotated, applied = migrated.new_state
    talos, kubernetes = (json.loads(rotated["outputs"][f"{kind}Client"]["plaintext"]) for kind in CLIENT_CA_KINDS)
    assert all(certificate_expiry(client["crt"]) > NOW + timedelta(days=364) for client in (talos, kubernetes))
    assert renewal.renewed == [encoded(talos["crt"]), encoded(kubernetes["crt"])]
    configuration = applied["inputs"]["clientConfiguration"]
    assert configuration["clientCertificate"] == encoded(talos["crt"])
    assert json.loads(configuration["clientKey"]["plaintext"]) == encoded(talos["key"])


def test_fresh_certificates_are_not_renewed() -> None:
    renewal = CertRenewal()
    assert renewal.migrate(pulumi.StateMigrationArgs("urn", state(NOW))) is None and not renewal.renewed


def test_renewal_waits_for_the_end_of_an_unfinished_update_unless_the_certificate_expires_soon() -> None:
    assert CertRenewal().migrate(pulumi.StateMigrationArgs("urn", [UNFINISHED, *state(LONG_AGO)])) is None
    assert CertRenewal().migrate(pulumi.StateMigrationArgs("urn", [UNFINISHED, *state(NOW - timedelta(days=350))]))


def with_kubeconfig(ca: KeyPair) -> list[dict[str, Any]]:
    """Return a state with machine secrets, and a kubeconfig that this CA issued 300 days ago."""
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
    admin = client_certificate(ca, "system:masters", "admin", now=LONG_AGO)
    parts = {"caCertificate": ca.crt, "clientCertificate": admin.crt, "clientKey": admin.key}
    kubernetes_client = {name: encoded(text) for name, text in parts.items()}
    raw = f"users: [{{user: {{client-certificate-data: {kubernetes_client['clientCertificate']}}}}}]"
    outputs = {"kubeconfigRaw": secret(raw), "kubernetesClientConfiguration": secret(kubernetes_client)}
    return [
        {"type": "talos:machine/secrets:Secrets", "outputs": secrets},
        {"type": "talos:cluster/kubeconfig:Kubeconfig", "outputs": outputs},
    ]


def test_kubeconfig_certificate_is_renewed_with_the_deployed_ca() -> None:
    migrated = CertRenewal().migrate(pulumi.StateMigrationArgs("urn", with_kubeconfig(BUNDLE.k8s)))
    assert migrated is not None
    outputs = migrated.new_state[1]["outputs"]
    certificate = json.loads(outputs["kubernetesClientConfiguration"]["plaintext"])["clientCertificate"]
    assert certificate_expiry(base64.b64decode(certificate).decode()) > NOW + timedelta(days=364)
    assert certificate in outputs["kubeconfigRaw"]["plaintext"]


def test_kubeconfig_from_another_ca_is_not_renewed() -> None:
    other = generate_secrets("v1.6").k8s
    assert CertRenewal().migrate(pulumi.StateMigrationArgs("urn", with_kubeconfig(other))) is None


def test_cluster_gives_pulumi_the_renewal_as_its_state_migration() -> None:
    registrations = []
    options = pulumi.ResourceOptions(transformations=[registrations.append])
    run_program(lambda: Cluster("main", ClusterArgs(small_cluster("bare-metal")), options), preview=True)
    (migrate,) = registrations[0].opts.state_migrations
    _, applied = migrate(pulumi.StateMigrationArgs("urn", state(NOW - timedelta(days=400)))).new_state
    certificate = base64.b64decode(applied["inputs"]["clientConfiguration"]["clientCertificate"]).decode()
    assert certificate_expiry(certificate) > NOW
