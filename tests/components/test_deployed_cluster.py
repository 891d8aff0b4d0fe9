"""The program passes the state of a running cluster to its guards, and obeys them."""

import json

import pulumi
import pytest
from pulumi.resource import DependencyResource
from talos_stacks.components.state.migrations import StateReader

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import REHEARSAL_BASE
from talos_stacks.machineconfig import make_plan
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.mocked import KUBECONFIG, Mocks, plain, run_program
from tests.e2e.support.small import small_cluster


@pytest.fixture
def topology():
    return small_cluster("bare-metal")


@pytest.fixture
def state(topology, monkeypatch):
    resources = deployed_resources(make_plan(topology, patches=ROOT / "patches"))
    monkeypatch.setattr(StateReader, "resources", resources)
    return resources


def preview(topology, **options):
    return run_program(lambda: Cluster("main", ClusterArgs(topology), pulumi.ResourceOptions(**options)), preview=True)


def test_deleted_entry_of_a_node_stops_the_program_before_its_resources(topology, state):
    worker = topology["nodes"].pop()
    registered = set()

    def record(args):
        if type(args.resource) not in (DependencyResource, pulumi.ComponentResource):  # samples, and the empty BringUp
            registered.add(args.type_)

    with pytest.raises(pulumi.RunError, match=f"{worker['name']} .*retire"):
        preview(topology, transformations=[record])
    assert registered == {tokens.CLUSTER}


def test_provider_gets_the_removal_settings_of_the_update_that_retires_a_node(topology, state):
    topology["nodes"][1]["retire"] = topology["allowSchedulingOnControlPlanes"] = True
    topology["rollout"] = {"reset": {"systemLabelsToWipe": ["STATE"]}}
    provider = plain(preview(topology).registered["talos-lifecycle", "machines"])
    assert ["STATE"] in json.loads(provider["removal"]).values()


def test_new_version_replaces_only_the_release_of_a_node_that_has_yet_to_join(topology, state):
    control_plane, worker = (node["name"] for node in topology["nodes"])
    state[:] = [item for item in state if not item["urn"].endswith(f"{tokens.CONFIGURATION_APPLY}::{worker}")]
    requests = preview(topology).requests
    assert list(requests["Release", worker].replaceOnChanges) == ["version", "schematic"]
    assert not requests["Release", control_plane].replaceOnChanges


def test_config_that_must_stop_at_the_quorum_check_stops_the_preview(topology, state):
    topology |= {"rollout": {"applyMode": "reboot"}, "endpoint": "https://api.example.net:6443"}
    state[:] = deployed_resources(make_plan(topology, patches=ROOT / "patches"))
    topology["nodes"].append(topology["nodes"][0] | {"name": "second", "address": "10.30.0.112"})
    topology["network"]["nameservers"] = ["192.0.2.53"]
    with pytest.raises(pulumi.RunError, match=r"must reboot for the new machine config.* without second, then add"):
        preview(topology)


def test_running_cluster_gets_no_bootstrap_only_manifest(topology, state):
    topology["manifests"]["bootstrapOnly"] = ["runtime-classes"]
    inputs = plain(preview(topology).registered["BootstrapManifests", "bootstrap-manifests"])
    assert (inputs["isNew"], inputs["manifests"]) == (False, {})


def test_kubernetes_provider_that_has_the_old_endpoint_stops_the_preview(topology, state, monkeypatch):
    old = {"kubeconfig": KUBECONFIG.replace("127.0.10.5", "192.0.2.5")}
    state.append({"urn": f"urn:pulumi:lab::p::{tokens.CLUSTER}::main", "type": tokens.CLUSTER, "outputs": old})
    secrets = f"urn:pulumi:lab::p::{tokens.CLUSTER}${tokens.SECRETS}::machine-secrets"
    state.append({"urn": secrets, "type": tokens.SECRETS, "outputs": {"talosVersion": "v1.14"}})
    kind = "pulumi:providers:kubernetes"
    stack = {f"urn:pulumi:lab::p::{kind}::shop": {"type": kind, "outputs": old}}
    stack["urn:pulumi:lab::p::kubernetes:core/v1:Namespace::shop"] = {"type": "kubernetes:core/v1:Namespace"}
    call = Mocks.call

    def call_with_stack(mocks, args):
        if args.token == "pulumi:pulumi:readStackResourceOutputs":
            return {"outputs": stack}, []
        return call(mocks, args)

    monkeypatch.setattr(Mocks, "call", call_with_stack)
    with pytest.raises(pulumi.RunError, match='Kubernetes provider "shop"'):
        preview(topology)


def test_predicted_failure_stops_only_the_update_that_introduces_it(topology, state, monkeypatch):
    topology["images"]["default"]["extensions"] = ["siderolabs/tailscale"]
    third = topology["nodes"][1] | {"name": "third", "address": "10.30.0.122"}
    state[:] = deployed_resources(make_plan(topology, patches=ROOT / "patches"))
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_, **__: warnings.append(message))
    preview(topology)
    assert any("[extension-waits]" in warning for warning in warnings)

    topology["nodes"].append(third)
    with pytest.raises(pulumi.RunError, match=r"\(third\): .*\[extension-waits\]"):
        preview(topology)
    monkeypatch.setenv(REHEARSAL_BASE, "1")
    preview(topology)
