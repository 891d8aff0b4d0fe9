"""``MachineSecrets`` never generates new secrets in place of those that it should import."""

from pathlib import Path
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader

from talos_stacks import MachineSecrets, MachineSecretsArgs
from talos_stacks.components import machine_secrets
from talos_stacks.core import tokens
from talos_stacks.findings import Finding
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import load
from tests.components.mocked import RecordingMonitor, run_program
from tests.components.options import cluster
from tests.e2e.support.small import small_cluster

FILE = Path("secrets.yaml")
FINDING = Finding.at(("secrets", "importFrom"), FILE.name, "has a problem", "correct it")
IMPORTING = small_cluster("bare-metal") | {"secrets": {"importFrom": "machineSecrets"}}


def register(source, engine=None):
    args = MachineSecretsArgs("v1.13", source)
    return run_program(lambda: MachineSecrets("own", args), preview=True, engine=engine).requests


def assert_rejected(create, fact, **options):
    def program():
        with pytest.raises(pulumi.RunError, match=fact):
            create()

    assert ("Secrets", "own") not in run_program(program, preview=True, **options).requests


@pytest.mark.parametrize("namespace", ["talos-stacks", "own"])
def test_malformed_secrets_are_rejected(namespace):
    def create():
        MachineSecretsArgs.from_topology(IMPORTING, pulumi.Config("own") if namespace == "own" else None)

    assert_rejected(create, "importFrom", secrets={f"{namespace}:machineSecrets": "certs: 1"})


def test_missing_secrets_are_rejected():
    source = SecretsSource(FILE, missing=(FINDING,))
    assert_rejected(lambda: MachineSecrets("own", MachineSecretsArgs("v1.13", source)), FILE.name)


def test_file_that_needs_no_conversion_is_imported_directly():
    assert register(SecretsSource(FILE))["Secrets", "own"].importId == str(FILE)


@pytest.mark.parametrize("source", [None, SecretsSource(FILE, warnings=(FINDING,))])
def test_warnings_about_the_source_are_shown(source, monkeypatch):
    monkeypatch.setattr(machine_secrets, "read_secrets_source", lambda *_: source)
    monkeypatch.setattr(pulumi.log, "warn", warn := Mock())
    run_program(lambda: MachineSecretsArgs.from_topology(IMPORTING), preview=True)
    assert warn.called is bool(source)


def test_state_that_arrives_with_the_registration_prevents_a_second_import(monkeypatch):
    class Engine(RecordingMonitor):
        def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
            if request.state_migrations:
                stored = {"type": tokens.SECRETS, "outputs": {"machineSecrets": {}}}
                monkeypatch.setattr(StateReader, "resources", [stored])
            return super().RegisterResource(request)

    assert not register(SecretsSource(FILE), Engine)["Secrets", "own"].importId


@pytest.mark.parametrize("is_alone", [True, False])
def test_outputs_are_left_to_a_cluster_which_also_hides_the_imported_certificate(is_alone, monkeypatch):
    monkeypatch.setattr(MachineSecrets, "register_outputs", register_outputs := Mock())

    async def program():
        opts = None if is_alone else pulumi.ResourceOptions(parent=pulumi.ComponentResource(tokens.CLUSTER, "main"))
        secrets = MachineSecrets("own", MachineSecretsArgs("v1.13", SecretsSource(FILE)), opts)
        assert await secrets.credentials.is_known() is not is_alone

    run_program(program, preview=True)
    register_outputs.assert_not_called()


@pytest.mark.parametrize("stack", ["lab", "takeover"])
def test_only_a_migration_gets_access_to_kubeadm(stack):
    assert MachineSecretsArgs.with_source(load(cluster(stack)), None).kubeadm_access is (stack == "takeover")
