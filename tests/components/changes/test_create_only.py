"""Changing settings that apply only when a cluster is created."""

from dataclasses import replace
from pathlib import Path

import pytest
from talos_stacks.components.changes.read_once import check_bootstrap_node, check_imported_secrets

from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import SecretsSource, secrets_source
from talos_stacks.state.deployed import AppliedConfig
from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import Edit, change_of, lab_plan, notes, warnings, warnings_for
from tests.migration.kubeadm.fake_pki import TOKEN, pki, write
from tests.versions import CONTRACT

pytestmark = pytest.mark.slow


def import_from(file: str) -> Edit:
    return lambda cluster: cluster.update(secrets={"importFrom": file})


def test_recover_from_warns_only_if_added_after_the_bootstrap():
    def recover(cluster):
        cluster["bootstrap"] = {"recoverFrom": "one.db.age"}

    assert warnings_for(recover) == [
        "bootstrap.recoverFrom: one.db.age applies only to a new cluster, and this one is already bootstrapped: nothing"
        " is restored; remove the key; if etcd has permanently lost quorum, run `talos-stacks etcd restore"
        " one.db.age`, which discards every later change and erases /var on the control planes; add `--lost NAME` for"
        " each one that is dead"
    ]
    change = change_of(recover)
    change = replace(change, state=replace(change.state, recover_from="one.db.age"))
    assert warnings(change) == []


def test_import_warns_only_for_secrets_of_another_cluster():
    other = SecretsSource(Path("other.yaml"), ca_certificates=frozenset({"another", "one"}))
    assert warnings_for(import_from("other.yaml"), imported=other) == [
        "secrets.importFrom: other.yaml has different CAs than this cluster, which keeps its own secrets: nothing is"
        " imported; remove the key, or set it to the secrets that this cluster was created with"
    ]
    own = replace(other, ca_certificates=change_of().state.ca_certificates)
    assert len(own.ca_certificates) == 2 and warnings_for(import_from("own.yaml"), imported=own) == []


def test_removing_import_from_keeps_the_secrets():
    assert notes(change_of(deployed=lab_plan(import_from("own.yaml")))) == [
        "this cluster keeps its current machine secrets; no new ones are generated"
    ]


def test_secrets_file_has_the_same_cas_as_its_configs(tmp_path):
    secrets = generate_secrets("v1.6")
    (tmp_path / "own.yaml").write_text(write_secrets_yaml(secrets))
    source = secrets_source(lab_plan(import_from("own.yaml")).topology, tmp_path, {})
    args = GenerateArgs("demo", "https://192.0.2.1:6443", "worker", secrets, talos_version=CONTRACT)
    applied = AppliedConfig("", "", generate_configuration(args))
    assert source and source.ca_certificates == applied.ca_certificates != frozenset()


def test_kubeadm_pki_is_identified_by_the_kubernetes_ca_only(tmp_path):
    write(pki(), tmp_path / "pki")
    source = secrets_source(lab_plan(import_from("pki")).topology, tmp_path, {"bootstrapToken": TOKEN})
    assert source and len(source.ca_certificates) == 1


def test_different_bootstrap_node_warns_that_it_has_no_effect():
    assert warnings_for(lambda cluster: cluster.update(bootstrapNode="lab-controlplane-02")) == [
        "bootstrapNode: lab-controlplane-02 applies only to a new cluster, and etcd was already bootstrapped on"
        " 127.0.10.11: it has no effect; remove the key"
    ]
    assert warnings_for(lambda cluster: cluster.update(bootstrapNode="lab-controlplane-01")) == []


def test_different_architecture_warns_that_it_has_no_effect():
    assert warnings_for(lambda cluster: cluster.update(architecture="arm64")) == [
        "architecture: arm64 is not the architecture that the nodes were installed for (amd64), and has no effect on"
        " them; restore amd64"
    ]


@pytest.mark.parametrize(
    ("state", "warning"),
    [({}, "pass None, or the cluster's own PKI"), ({"nodes": {}}, ""), ({"started_rotations": {"talos": 1}}, "")],
    ids=["running", "no config", "rotated"],
)
def test_other_pki_of_a_program_warns_if_the_state_has_the_first_cas(between, state, warning):
    source = SecretsSource(Path("pki"), ca_certificates=frozenset({"another"}))
    assert_reports(check_imported_secrets(replace(between(Small(), Small(), **state), secrets_source=source)), warning)


@pytest.mark.parametrize(
    ("new", "state", "warning"),
    [
        (Small("cp1 cp2", {"bootstrapNode": "cp2"}), {}, "already bootstrapped on 10.30.0.11"),
        (Small("cp1 cp2", {"bootstrapNode": "cp2"}), {"bootstrap_address": ""}, ""),
        (Small("cp1", {"bootstrapNode": "cp1"}, cp1={"address": "10.30.0.19"}), {}, ""),
    ],
    ids=["new node", "never bootstrapped", "moves"],
)
def test_bootstrap_node_is_compared_at_its_deployed_address(between, new, state, warning):
    assert_reports(check_bootstrap_node(between(Small("cp1"), new, **state)), warning)
