"""A cluster with a kubeadm PKI is a new one, and only the secrets of a Talos cluster make its machines suspect."""

from contextlib import asynccontextmanager
from dataclasses import replace
from functools import cache
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
import yaml
from talos_stacks.components.bring_up_steps import BringUpSteps
from talos_stacks.components.inputs.pki import require_stored_pki
from talos_stacks.components.relay.trust import NodeTrust, may_find_running_nodes
from talos_stacks.components.rollout import kubeadm_admins
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update.unfinished_update import StoredUpdate

from talos_stacks import Cluster, ClusterArgs, MachineSecrets, MachineSecretsArgs
from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.core import tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN
from talos_stacks.machinery import generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import encode_pem, to_properties, write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki, pack
from talos_stacks.migration.secrets_source import secrets_source
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.mocked import run_program
from tests.components.options import cluster
from tests.components.stored_state import reading
from tests.e2e.support.small import small_cluster
from tests.migration.kubeadm import fake_pki

pytestmark = pytest.mark.slow

STACK = small_cluster("bare-metal") | {"secrets": {"importFrom": "machineSecrets"}}
TOPOLOGY = load(STACK)
OWN = small_cluster("bare-metal")
pki = cache(fake_pki.pki)


@pytest.fixture
def logged(monkeypatch):
    lines = {"warn": [], "info": []}
    for level, collected in lines.items():
        monkeypatch.setattr(pulumi.log, level, lambda text, *_, to=collected, **__: to.append(text))
    return lines


def preview(stack, **secrets):
    config = {f"talos-stacks:{key}": value for key, value in secrets.items()}
    return run_program(lambda: Cluster("mine", ClusterArgs(stack)), secrets=config, preview=True)


def about_import(lines):
    return [line for line in lines if "imported" in line]


async def stored(state):
    """Return what the next update reads, if an update that began with ``state`` has imported its secrets."""
    await StoredUpdate(state, TOPOLOGY).begin(holder := Mock(), {}, Mock())
    marks = holder.register_outputs.call_args.args[0]
    entries = [{"type": tokens.MACHINE_SECRETS, "outputs": marks}, {"type": tokens.SECRETS, "importID": "/proc/1/fd/3"}]
    return DeployedState.of(StateIndex([entry | {"urn": f"urn:pulumi:a::b::{entry['type']}::c"} for entry in entries]))


def is_blank(state):
    is_trusted = all(map(NodeTrust(TOPOLOGY, state).is_unconfigured, TOPOLOGY.nodes))
    assert may_find_running_nodes(TOPOLOGY, state) is not is_trusted
    return is_trusted


@pytest.mark.parametrize("is_folder", [True, False])
def test_preview_announces_an_empty_cluster_without_a_warning_or_a_token(is_folder, tmp_path, logged):
    fake_pki.write(pki(), tmp_path)
    preview(STACK | ({"secrets": {"importFrom": str(tmp_path)}} if is_folder else {}), machineSecrets=pack(pki()))
    assert about_import(logged["warn"]) == [] and "create an empty cluster" in about_import(logged["info"])[0]


def test_preview_names_the_confirmation_that_secrets_with_a_talos_ca_need(logged):
    preview(STACK, machineSecrets=write_secrets_yaml(import_pki(pki(), None).bundle))
    (warning,) = about_import(logged["warn"])
    assert f"{RECONFIGURE}={','.join(node.name for node in TOPOLOGY.nodes)};" in warning


def test_token_is_generated_for_a_new_cluster_but_not_for_a_migration(tmp_path):
    secrets = {"machineSecrets": pack(pki())}
    assert BOOTSTRAP_TOKEN.fullmatch(
        read_secrets_yaml(secrets_source(TOPOLOGY, tmp_path, secrets).text).bootstrap_token
    )
    migration = load(cluster("takeover"))
    source = secrets_source(migration, tmp_path, secrets)
    assert "a migration also needs a bootstrap token" in str(*source.missing) and not source.text
    source = secrets_source(migration, tmp_path, secrets | {"bootstrapToken": fake_pki.TOKEN})
    assert read_secrets_yaml(source.text).bootstrap_token == fake_pki.TOKEN and not source.missing


@pytest.mark.parametrize("is_pki_later", [True, False])
@pytest.mark.parametrize("is_pki", [True, False])
async def test_first_source_decides_whether_machines_are_blank_also_after_an_interruption(is_pki, is_pki_later):
    first = DeployedState().with_import_of(TOPOLOGY, is_pki=is_pki)
    second = (await stored(first)).with_import_of(TOPOLOGY, is_pki=is_pki_later)
    third = (await stored(second)).with_import_of(TOPOLOGY, is_pki=is_pki_later)
    assert [is_blank(state) for state in (first, second, third)] == [is_pki] * 3
    assert third.is_import_unfinished is not is_pki


def test_update_that_was_killed_before_it_marked_its_secrets_resumes():
    assert is_blank(DeployedState(has_imported_secrets=True).with_import_of(TOPOLOGY, is_pki=True))


def test_resumed_first_update_does_not_start_with_another_ca_than_that_of_the_pki(monkeypatch):
    outputs = {"machineSecrets": to_properties(generate_secrets("v1.6"))}
    entry = {"urn": f"urn:pulumi:a::b::{tokens.SECRETS}::c", "type": tokens.SECRETS, "outputs": outputs}
    monkeypatch.setattr(StateReader, "read_during", reading([entry]))
    secrets = {"talos-stacks:machineSecrets": pack(pki())}
    assert "another ca.crt" in rejection(lambda: Cluster("mine", ClusterArgs(STACK)), secrets=secrets)
    source = secrets_source(TOPOLOGY, Path(), {"machineSecrets": pack(pki())})
    require_stored_pki(source, DeployedState(is_from_pki=True, is_bootstrapped=True), StateIndex([entry]))
    outputs["machineSecrets"] = to_properties(read_secrets_yaml(source.text))
    preview(STACK, machineSecrets=pack(pki()))


@pytest.mark.parametrize("state", [DeployedState(is_bootstrapped=True), DeployedState(kubeadm_control_planes={"old"})])
def test_deployed_cluster_does_not_become_a_new_one(state):
    assert not state.with_import_of(TOPOLOGY, is_pki=True).is_from_pki


def test_migration_is_no_new_cluster():
    state = DeployedState(is_from_pki=True).with_import_of(load(cluster("takeover")), is_pki=True)
    assert state.has_imported_secrets and not state.is_from_pki


@pytest.mark.parametrize(("is_bootstrapped", "expected"), [(False, {"blank", "reset"}), (True, {"blank"})])
def test_machine_that_was_never_in_a_cluster_is_not_announced_as_erased(is_bootstrapped, expected):
    state = DeployedState(nodes={"reset": Mock()}, reset_nodes={"blank", "reset"}, is_bootstrapped=is_bootstrapped)
    assert state.never_joined == expected


@pytest.mark.parametrize(
    ("changes", "recovery", "is_bound"),
    [({}, None, True), ({"is_from_pki": False}, None, False), ({"kubeconfig": ("", "")}, None, False), ({}, 1, False)],
)
async def test_only_the_first_update_of_an_empty_cluster_binds_the_group(changes, recovery, is_bound, monkeypatch):
    monkeypatch.setattr("talos_stacks.components.bring_up_steps.bind_kubeadm_admins", bind := AsyncMock())
    for name in (
        "components.bring_up_steps.wait_for_first_manifests",
        "lifecycle.rollout.usable_cluster.wait_until_usable",
        "components.bring_up_steps.record_new_cluster",
    ):
        monkeypatch.setattr(f"talos_stacks.{name}", AsyncMock(return_value=False))
    monkeypatch.setattr("talos_stacks.components.bring_up_steps.visible_manifests", Mock())
    bring_up = Mock(
        _topology=load(small_cluster("bare-metal")),
        _change=Mock(recovery=recovery),
        _plan=Mock(bootstrap_objects={}),
        _migration=None,
        _deployed=replace(DeployedState(is_from_pki=True), **changes),
    )
    await BringUpSteps._wait_until_usable(bring_up, Mock(), Mock())
    assert bind.called is is_bound


@pytest.mark.parametrize("status", [409, 403])
async def test_existing_binding_is_kept_and_any_other_rejection_fails(status, monkeypatch):
    api = Mock(post=AsyncMock(side_effect=KubernetesError("server", status, "rejected")))

    @asynccontextmanager
    async def client_pool(_):
        yield

    monkeypatch.setattr(kubeadm_admins, "retry_with_api", lambda *args: args[4](api))
    binding = kubeadm_admins.bind_kubeadm_admins(TOPOLOGY, Mock(), Mock(client_pool=client_pool))
    if status == 409:
        await binding
    else:
        with pytest.raises(KubernetesError):
            await binding
    ((path, sent),) = (call.args for call in api.post.await_args_list)
    assert path.endswith("/clusterrolebindings") and sent["roleRef"]["name"] == "cluster-admin"
    assert [(subject["kind"], subject["name"]) for subject in sent["subjects"]] == [("Group", "kubeadm:cluster-admins")]


def secret_files(changes=None):
    return {name: pulumi.Output.secret(text) for name, text in (pki() | (changes or {})).items()}


def own_cluster(files, stack=OWN, **options):
    secrets = MachineSecrets("own", MachineSecretsArgs.from_pki(OWN, files))
    return Cluster("mine", ClusterArgs(stack, secrets=secrets, **options))


def rejection(create, **options):
    """Return the error of a program, which must not have registered a node."""
    errors = []

    def program():
        with pytest.raises(pulumi.RunError) as caught:
            create()
        errors.append(str(caught.value))

    assert "Membership" not in {kind for kind, _ in run_program(program, **{"preview": True} | options).requests}
    assert pki()["ca.key"].splitlines()[1] not in errors[0]
    return errors[0]


@pytest.mark.parametrize("form", ["folder", "texts", "outputs", "one output"])
def test_program_passes_a_pki_that_counts_as_in_the_stack_file(form, tmp_path, logged):
    fake_pki.write(pki(), tmp_path)

    async def program():
        forms = {
            "folder": tmp_path,
            "texts": pki(),
            "outputs": secret_files(),
            "one output": pulumi.Output.secret(pki()),
        }
        assert own_cluster(forms[form])._update.change.deployed.is_from_pki

    path = run_program(program, preview=True).requests["Secrets", "own"].importId
    assert path.startswith("/proc/") or Path(path).is_fifo()
    assert read_secrets_yaml(Path(path).read_text()).k8s.key == pki()["ca.key"]
    assert about_import(logged["warn"]) == []


def test_preview_with_an_unknown_file_shows_all_nodes(logged):
    requests = run_program(lambda: own_cluster(secret_files({"ca.key": pulumi.UNKNOWN})), preview=True).requests
    assert not requests["Secrets", "own"].importId and ("Membership", TOPOLOGY.nodes[0].name) in requests
    assert any("the PKI is not known yet" in line for line in logged["info"])


def test_update_generates_no_cas_in_place_of_unknown_ones():
    assert "has unknown values" in rejection(
        lambda: own_cluster(secret_files({"ca.key": pulumi.UNKNOWN})), preview=False
    )


@pytest.mark.parametrize(
    ("files", "problem"),
    [
        (lambda: None, "has no files"),
        (lambda: "nowhere", "names no folder"),
        (lambda: pki()["ca.key"], "names no folder"),
        (lambda: pulumi.Output.secret(pki()["ca.key"]), "is not a mapping"),
        (lambda: pulumi.Output.secret({}), "another passphrase"),
        (lambda: secret_files({"ca.key": {}}), "has no text for ca.key"),
        (lambda: secret_files({"sa.key": None}), "sa.key is missing"),
        (lambda: secret_files({"etcd/ca.key": pki()["ca.key"]}), "does not match its private key"),
    ],
)
def test_invalid_pki_is_rejected_without_showing_a_key(files, problem):
    assert problem in rejection(lambda: own_cluster(files()))


def test_invalid_file_in_the_folder_of_a_stack_file_is_rejected_by_name(tmp_path):
    fake_pki.write(pki() | {"etcd/ca.key": pki()["ca.key"]}, tmp_path)
    stack = STACK | {"secrets": {"importFrom": str(tmp_path)}}
    error = rejection(lambda: Cluster("mine", ClusterArgs(stack)))
    assert "etcd/ca.crt" in error and "does not match its private key" in error


def test_two_sources_are_rejected():
    assert "conflicts with" in rejection(lambda: MachineSecretsArgs.from_pki(STACK, pki()))
    assert "does not name" in rejection(lambda: own_cluster(pki(), STACK))


def test_cluster_takes_no_talos_ca_that_its_topology_does_not_import():
    def create():
        Cluster("mine", ClusterArgs(OWN, secrets=MachineSecrets("own", MachineSecretsArgs.from_topology(STACK))))

    text = write_secrets_yaml(import_pki(pki(), None).bundle)
    assert "does not name" in rejection(create, secrets={"talos-stacks:machineSecrets": text})


def test_pki_inside_a_composition_is_rejected():
    class Own(Cluster):
        def compose(self, args):
            MachineSecrets("own", MachineSecretsArgs.from_pki(OWN, pki()), pulumi.ResourceOptions(parent=self))

    assert "ClusterArgs(secrets=...)" in rejection(lambda: Own("mine", ClusterArgs(OWN)))


def test_public_kubeconfig_has_the_ca_and_no_credential():
    async def program():
        cluster = Cluster("mine", ClusterArgs(OWN))
        config = yaml.safe_load(await cluster.public_kubeconfig.future())
        assert not await cluster.public_kubeconfig.is_secret() and config["users"][0]["user"] == {}
        assert set(config["clusters"][0]["cluster"]) == {"server", "certificate-authority-data"}
        assert config["clusters"][0]["cluster"]["certificate-authority-data"].startswith(encode_pem("-----BEGIN CERT"))

    run_program(program, preview=True)
