"""What the program registers while its state is incomplete: after a failed first update, and during a rebuild."""

import asyncio
from dataclasses import replace
from functools import cache
from unittest.mock import AsyncMock

import pulumi
import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.relay import server
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update import checks

from talos_stacks.components import bring_up_steps
from talos_stacks.core import tokens
from talos_stacks.lifecycle.rotation.spec import ALREADY_ROTATED
from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.topology.secret_names import RECOVERED_SECRETS_KEY
from tests.advice.reading import arguments_of
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.mocked import requests
from tests.components.platforms.sites import SECRETS
from tests.e2e.support.small import small_cluster
from tests.lifecycle.snapshots.files import snapshot
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"


@cache
def rebuilding():
    return SECRETS | {RECOVERED_SECRETS_KEY: write_secrets_yaml(generate_secrets("v1.6"))}


def deploy(cluster, monkeypatch, **options):
    resources = deployed_resources(make_plan(cluster, patches=ROOT / "patches"), **options)
    monkeypatch.setattr(StateReader, "resources", resources)
    return resources


def preview(cluster, secrets=SECRETS):
    return requests(cluster, secrets=secrets, preview=True)


def is_before_bootstrap(release):
    return MessageToDict(release.object).get("beforeBootstrap", False)


def test_corrected_control_planes_precede_the_bootstrap_and_no_node_is_upgraded_before_it(monkeypatch):
    cluster = small_cluster("bare-metal") | {"endpoint": "https://api.example.net:6443"}
    cluster["nodes"] += [cluster["nodes"][0] | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in (2, 3)]
    deploy(cluster, monkeypatch, bootstrapped=False)
    monkeypatch.setattr(checks, "resume_first_update", AsyncMock(side_effect=lambda state, *_: state))
    registered = preview(cluster)
    bootstrap = registered["Bootstrap", "bootstrap"]
    applies = {urn.rpartition("::")[2] for urn in bootstrap.dependencies if tokens.CONFIGURATION_APPLY in urn}
    assert applies == {CONTROL_PLANE, "cp-2", "cp-3"}
    assert "wait for installation" in bootstrap.hooks.before_create and "node" in bootstrap.ignoreChanges
    assert is_before_bootstrap(registered["Release", WORKER])


def test_second_bootstrap_on_request_gets_the_current_inputs(monkeypatch):
    cluster = small_cluster("bare-metal")
    deploy(cluster, monkeypatch).pop()  # the kubeconfig
    without_bootstrap = AsyncMock(side_effect=lambda state, *_: replace(state, is_bootstrapped=False))
    monkeypatch.setattr(checks, "resume_first_update", without_bootstrap)
    assert list(preview(cluster)["Bootstrap", "bootstrap"].ignoreChanges) == []


def test_running_cluster_is_upgraded_and_its_dead_nodes_are_removed_before_its_manifests(monkeypatch):
    cluster = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    deploy(cluster, monkeypatch)
    cluster["nodes"][1]["retire"] = True
    registered = preview(cluster)
    assert "remove dead nodes" in registered["Manifests", "manifests"].hooks.before_update
    assert not is_before_bootstrap(registered["Release", CONTROL_PLANE])


@pytest.mark.parametrize(
    ("content", "problem"),
    [(b"name: own\n", "the data is not an etcd snapshot"), (b"age-encryption.org/v1\n", "there is no age identity")],
)
def test_snapshot_that_cannot_be_restored_stops_a_new_cluster_and_no_bootstrapped_one(
    content, problem, tmp_path, monkeypatch
):
    (file := tmp_path / "snapshot").write_bytes(content)
    cluster = small_cluster("bare-metal") | {"bootstrap": {"recoverFrom": str(file)}}
    with pytest.raises(pulumi.RunError, match=f"cannot be restored: .*{problem}"):
        preview(cluster)
    deploy(cluster, monkeypatch)[0]["outputs"]["recoverFrom"] = str(file)
    assert ("Bootstrap", "bootstrap") in preview(cluster)


def test_bootstrap_of_the_provider_restores_the_snapshot_of_the_stack_file(tmp_path, monkeypatch):
    (file := tmp_path / "snapshot").write_bytes(snapshot())
    relays = []
    monkeypatch.setattr(bring_up_steps, "Relay", lambda *args: relays.append(server.Relay(*args)) or relays[-1])
    preview(small_cluster("bare-metal") | {"bootstrap": {"recoverFrom": str(file)}})
    (relay,) = relays
    monkeypatch.setattr(server, "bootstrap_once", bootstrap := AsyncMock())
    monkeypatch.setattr(relay, "_receive", AsyncMock(return_value=(None, None)))
    monkeypatch.setattr(relay, "_run", lambda _, work: work(0))
    asyncio.run(relay.__mapping__()["/machine.MachineService/Bootstrap"].func(AsyncMock()))
    recovery = bootstrap.await_args.args[2]
    assert (recovery.source, recovery.is_finished) == (str(file), False)


def test_rebuild_imports_the_secrets_and_repeats_no_rotation():
    cluster = small_cluster("bare-metal") | {"secrets": {"rotations": {"talos": 1}}}
    registered = preview(cluster, rebuilding())
    assert registered["Secrets", "machine-secrets"].importId
    assert registered["RotatedSecrets", "rotated-secrets"].object[ALREADY_ROTATED] is True


def test_rotation_may_skip_only_the_node_that_is_replaced(monkeypatch):
    cluster = small_cluster("bare-metal")
    state = deploy(cluster, monkeypatch)
    membership = next(item["urn"] for item in state if item["urn"].endswith(f"{tokens.MEMBERSHIP}::{WORKER}"))
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", membership)
    inputs = MessageToDict(preview(cluster | {"secrets": {"rotations": {"talos": 1}}})["Rotation", "rotation"].object)
    leaves = {node["node"]: node["leaves"] for node in (*inputs["controlPlanes"], *inputs["workers"])}
    assert leaves == {CONTROL_PLANE: False, WORKER: True}


@pytest.mark.parametrize("kind", ["openstack", "scaleway"])
def test_rebuild_creates_no_second_cluster_while_ids_are_missing(kind):
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\]\.adopt: is missing, so the resource would be created again"):
        preview(small_cluster(kind), rebuilding())


def test_key_of_a_finished_rebuild_stops_the_program_with_the_command_that_removes_it(monkeypatch):
    cluster = small_cluster("bare-metal")
    deploy(cluster, monkeypatch)
    with pytest.raises(pulumi.RunError, match="the state is rebuilt, but the config still asks for that") as error:
        preview(cluster, rebuilding())
    assert arguments_of(str(error.value), "pulumi config rm")[3] == f"talos-stacks:{RECOVERED_SECRETS_KEY}"


def test_vms_under_another_name_stop_the_program_until_the_state_is_renamed(tmp_path, monkeypatch):
    cluster = small_cluster("proxmox")
    deploy(cluster, monkeypatch)
    request_report(tmp_path, monkeypatch)
    with pytest.raises(pulumi.RunError, match=r"first run: pulumi state rename \S+::small renamed"):
        preview(cluster | {"name": "renamed"})
    assert reported().renamed_to == "renamed"
