"""The parts of a cluster in a program's own composition."""

import ast
import inspect
import textwrap
from functools import cache
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update.own_parts import check_own_parts

import talos_stacks as ts
from talos_stacks.core import tokens
from talos_stacks.machineconfig import make_plan
from talos_stacks.migration.kubeadm.pki import pack
from talos_stacks.state import StateIndex
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.library_guide import snippet
from tests.components.mocked import run_program
from tests.components.transforms.support import STACKS, preview
from tests.e2e.support.small import small_cluster
from tests.migration.kubeadm import fake_pki

TOPOLOGY = small_cluster("bare-metal")
pki = cache(fake_pki.pki)


def shape(requests):
    return {
        key: (it.parent, it.provider, sorted(it.dependencies), list(it.hooks.before_update), list(it.replace_with))
        for key, it in requests.items()
    }


def composed(compose, **arguments):
    """Preview a cluster whose method `compose` is this function."""
    kind = type("Mine", (ts.ClusterBase,), {"compose": compose})
    return run_program(lambda: kind("main", ts.ClusterArgs(TOPOLOGY, **arguments)), preview=True).requests


def platform_of(cluster, secrets=None, images=None):
    child = pulumi.ResourceOptions(parent=cluster)
    secrets = secrets or ts.MachineSecrets("secrets", cluster.secrets_args, child)
    images = images or ts.BootImages("images", cluster.images_args, child)
    return ts.Platform("machines", ts.PlatformArgs(secrets, images), child)


def bring_up(cluster, platform, **options):
    return ts.BringUp("up", ts.BringUpArgs(platform), pulumi.ResourceOptions(parent=cluster, **options))


def test_manual_shows_the_method_of_cluster():
    (own,) = ast.parse(textwrap.dedent(inspect.getsource(ts.Cluster.compose))).body
    (shown,) = (it for it in ast.walk(ast.parse(snippet("class MyCluster"))) if isinstance(it, ast.FunctionDef))
    assert list(map(ast.unparse, shown.body)) == list(map(ast.unparse, own.body[1:]))


@pytest.mark.parametrize("platform", STACKS[:-1])
def test_copy_registers_what_cluster_does(platform):
    copy = preview(platform, lambda: exec(snippet("class MyCluster"), {}))
    assert shape(copy) == shape(preview(platform, lambda: ts.Cluster("main", ts.ClusterArgs.from_config())))


def test_nodes_wait_for_a_resource_between_the_parts():
    def compose(cluster, _):
        platform = platform_of(cluster)
        record = pulumi.CustomResource("dns:index:Record", "api", {"address": platform.addresses["small-worker"]})
        return bring_up(cluster, platform, depends_on=[record])

    requests = composed(compose)
    assert requests["Record", "api"].object["address"] == TOPOLOGY["nodes"][1]["address"]
    assert any(urn.endswith("Record::api") for urn in requests["Membership", "small-controlplane"].dependencies)


@pytest.mark.parametrize(
    ("compose", "message"),
    [
        (lambda cluster, _: None, "Mine.compose must create a BringUp"),
        (lambda cluster, _: platform_of(cluster), "Mine.compose must create a BringUp"),
        (lambda cluster, _: ts.BringUp("up", ts.BringUpArgs(platform_of(cluster))), "BringUp needs the checks"),
        (lambda cluster, _: bring_up(cluster, platform_of(cluster), protect=True), "does not take protect"),
        (lambda cluster, _: [platform_of(cluster), platform_of(cluster)], "only one Platform"),
        (
            lambda cluster, _: platform_of(cluster, ts.MachineSecrets("other", cluster.secrets_args)),
            "the cluster has not checked these secrets",
        ),
        (
            lambda cluster, _: platform_of(cluster, images=ts.BootImages("none", ts.BootImagesArgs([]))),
            "BootImages: lack the topology's image default",
        ),
    ],
)
def test_composition_that_would_lose_a_guard_is_rejected(compose, message):
    with pytest.raises(pulumi.RunError, match=message):
        composed(compose)


def with_own_parts(topology=TOPOLOGY):
    secrets = ts.MachineSecrets("mine", ts.MachineSecretsArgs.from_topology(TOPOLOGY))
    images = ts.BootImages("mine", ts.BootImagesArgs.from_topology(TOPOLOGY))
    ts.Cluster("main", ts.ClusterArgs(topology, secrets=secrets, images=images))


def test_own_parts_take_the_place_of_the_clusters():
    requests = run_program(with_own_parts, preview=True).requests
    assert [name for kind, name in requests if kind in ("Secrets", "BootImages")] == ["mine", "mine"]
    assert [urn.rpartition("$")[2] for urn in requests["Cluster", "main"].dependencies] == [f"{tokens.SECRETS}::mine"]


IMPORTING = TOPOLOGY | {"secrets": {"importFrom": "machineSecrets"}}
OTHER_FACTORY = TOPOLOGY | {"imageFactory": "https://factory.example.net"}


@pytest.mark.parametrize("has_output", [False, True])
@pytest.mark.parametrize(
    ("topology", "message"),
    [
        (IMPORTING, "MachineSecrets: are generated, but the topology has secrets.importFrom"),
        (OTHER_FACTORY, "but imageFactory is https://factory.example.net"),
    ],
    ids=["secrets", "images"],
)
def test_own_part_for_another_topology_is_rejected_before_any_node(topology, message, has_output):
    def program():
        address = TOPOLOGY["nodes"][1]["address"]
        worker = TOPOLOGY["nodes"][1] | {"address": pulumi.Output.from_input(address) if has_output else address}
        with_own_parts(topology | {"nodes": [TOPOLOGY["nodes"][0], worker]})

    with pytest.raises(pulumi.RunError, match=message):
        run_program(program, preview=True, secrets={"talos-stacks:machineSecrets": pack(pki())})


def test_own_secrets_of_a_migration_must_reach_the_kubeadm_machines():
    plan = Mock(secrets_source=Mock(path="pki"))
    secrets = Mock(_args=Mock(source=plan.secrets_source, kubeadm_access=True))
    check_own_parts(plan, secrets, None)
    secrets._args.kubeadm_access = False
    with pytest.raises(pulumi.RunError, match="give no access to the machines in the section `kubeadm`"):
        check_own_parts(plan, secrets, None)


def test_deployed_nodes_get_no_other_secrets(monkeypatch):
    monkeypatch.setattr(StateReader, "resources", deployed_resources(make_plan(TOPOLOGY, patches=ROOT / "patches")))
    with pytest.raises(pulumi.RunError, match="are not the secrets of the deployed nodes"):
        run_program(with_own_parts, preview=True)


def test_cluster_generates_no_secrets_in_place_of_the_programs(monkeypatch):
    cluster = {"urn": f"urn:pulumi:lab::p::{tokens.CLUSTER}::main", "type": tokens.CLUSTER}
    resources = deployed_resources(make_plan(TOPOLOGY, patches=ROOT / "patches"))
    monkeypatch.setattr(StateReader, "resources", [cluster, *resources])
    with pytest.raises(pulumi.RunError, match="would get new machine secrets"):
        run_program(lambda: ts.Cluster("main", ts.ClusterArgs(TOPOLOGY)), preview=True)


def test_commands_see_only_the_secrets_that_the_cluster_was_given():
    def entry(kind, name, **keys):
        return {"urn": f"urn:pulumi:a::b::{kind}::{name}", "type": kind.rpartition("$")[2], **keys}

    holders = [entry(tokens.MACHINE_SECRETS, name) for name in ("other", "given")]
    secrets = [entry(f"{tokens.MACHINE_SECRETS}${tokens.SECRETS}", it["urn"][-5:], parent=it["urn"]) for it in holders]
    cluster = entry(tokens.CLUSTER, "main", dependencies=[secrets[1]["urn"]])
    assert [item.name for item in StateIndex([*holders, *secrets, cluster]).cluster] == ["given", "given", "main"]
