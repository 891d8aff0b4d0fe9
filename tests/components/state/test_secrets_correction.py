"""A kubeadm migration that has stored the wrong secrets takes the corrected ones, until it has begun."""

import base64
import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pulumi
import pytest
from cryptography import x509
from talos_stacks.components.state import migrations
from talos_stacks.components.state.migrations import SecretsCorrection

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.core import tokens
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.machinery.secrets import encode_pem, from_properties, to_properties, write_secrets_yaml
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import SIGNATURE_KEY, StateIndex
from talos_stacks.topology import load
from tests.components.mocked import run_program
from tests.topology.stacks import valid

SIBLING = generate_secrets("v1.6")
RIGHT = generate_secrets("v1.6")
STACK_SECRET = SecretsSource(Path(), bundle=RIGHT)


def entry(kind, **outputs):
    return {"urn": f"urn:pulumi:a::b::{kind}::c", "type": kind, "custom": True, "id": "c", "outputs": outputs}


def stored_secrets():
    client = client_certificate(SIBLING.os)
    pems = {"caCertificate": SIBLING.os.crt, "clientCertificate": client.crt, "clientKey": client.key}
    hidden = {SIGNATURE_KEY: "1b47061264138c4ac30d75fd1eb44270", "plaintext": json.dumps(to_properties(SIBLING))}
    configuration = {key: encode_pem(pem) for key, pem in pems.items()}
    return entry(tokens.SECRETS, machineSecrets=hidden, clientConfiguration=configuration)


def corrected(source, *recorded, stack="kubeadm"):
    """Return the outputs of the secrets after the state migration, or None if it changes nothing."""
    state = [stored_secrets(), *map(entry, recorded)]
    correction = SecretsCorrection(load(valid(stack) if stack else valid()), source)
    result = correction.migrate(pulumi.StateMigrationArgs("urn", state))
    if result is None:
        return None
    assert SIGNATURE_KEY in result.new_state[0]["outputs"]["machineSecrets"]
    return StateIndex(result.new_state).outputs(tokens.SECRETS)


def test_secrets_of_another_cluster_are_replaced_with_their_client_certificate():
    outputs = corrected(STACK_SECRET)
    assert from_properties(outputs["machineSecrets"]) == RIGHT
    client = outputs["clientConfiguration"]
    assert client["caCertificate"] == encode_pem(RIGHT.os.crt)
    certificate = x509.load_pem_x509_certificate(base64.b64decode(client["clientCertificate"]))
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(RIGHT.os.crt.encode()))


def test_pki_folder_replaces_only_what_comes_from_kubeadm():
    bundle = from_properties(corrected(SecretsSource(Path(), text=write_secrets_yaml(RIGHT)))["machineSecrets"])
    assert (bundle.k8s, bundle.etcd, bundle.bootstrap_token) == (RIGHT.k8s, RIGHT.etcd, RIGHT.bootstrap_token)
    assert (bundle.os, bundle.trustd_token) == (SIBLING.os, SIBLING.trustd_token)


def test_second_import_of_the_same_cluster_keeps_the_talos_ca():
    source = SecretsSource(Path(), bundle=replace(SIBLING, os=RIGHT.os, bootstrap_token=RIGHT.bootstrap_token))
    bundle = from_properties(corrected(source)["machineSecrets"])
    assert bundle == replace(SIBLING, bootstrap_token=RIGHT.bootstrap_token)


@pytest.mark.parametrize("recorded", [tokens.CONFIGURATION_APPLY, tokens.DEPARTURE])
def test_secrets_stay_once_the_migration_has_begun(recorded):
    assert corrected(STACK_SECRET, recorded) is None


@pytest.mark.parametrize("source", [None, SecretsSource(Path()), SecretsSource(Path(), bundle=SIBLING)])
def test_secrets_stay_if_the_source_is_missing_or_the_same(source):
    assert corrected(source) is None


def test_secrets_stay_without_a_migration():
    assert corrected(STACK_SECRET, stack="") is None


@pytest.mark.slow
def test_program_corrects_the_secrets_once_and_says_so(monkeypatch):
    monkeypatch.setattr(migrations, "corrected_secrets", compute := Mock(return_value=RIGHT))
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())

    def migrate(registration):
        """Run the state migration, as Pulumi does when the component is registered."""
        if registration.type_ == tokens.CLUSTER:
            registration.opts.state_migrations[0](pulumi.StateMigrationArgs("urn", [stored_secrets()]))

    options = pulumi.ResourceOptions(transformations=[migrate])
    run_program(
        lambda: Cluster("main", ClusterArgs(valid("kubeadm") | {"secrets": {"importFrom": "machineSecrets"}}), options),
        secrets={"talos-stacks:machineSecrets": write_secrets_yaml(RIGHT)},
        preview=True,
    )
    assert compute.call_count == 1
    assert any("replaces the stored secrets" in call.args[0] for call in warn.call_args_list)
