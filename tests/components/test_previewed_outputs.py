"""What a preview says about the cluster's credentials, and about the Kubernetes providers that use them."""

import re

import pulumi
import pytest
from talos_stacks.components.kubeconfig import guard_kubeconfig
from talos_stacks.components.runtime.unknown import NewCredentials, new_cas
from talos_stacks.components.state.migrations import CertRenewal, StateReader
from talos_stacks.components.testing import _machine_secrets

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.core import tokens
from talos_stacks.machineconfig import make_plan
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.mocked import KUBECONFIG, Mocks, run_program
from tests.components.stored_state import reading
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

KUBERNETES_CLIENT = "Y3J0"  # in KUBECONFIG
MOVED = KUBECONFIG.replace("127.0.10.5", "127.0.10.6")
OTHER_CA = KUBECONFIG.replace("Y2E=", "Y2I=")
SIGN_ON = {
    "apiServer": {"oidc": {"issuer": "https://login.example.net", "clientId": "kubernetes", "groupsClaim": "groups"}},
    "talosAccess": {"support": ["os:reader"]},
}


def rotating(kind):
    return {"secrets": {"generate": True, "rotations": {kind: 1}}}


def unknown_outputs(keys, secrets=None):
    names = set()

    async def program():
        cluster = Cluster("main", ClusterArgs(small_cluster("bare-metal") | SIGN_ON | keys))
        names.update([name for name, output in cluster.outputs.items() if not await output.is_known()])
        for name in ("kubeconfig", "talosconfig"):
            assert await getattr(cluster, name).is_known() is (name not in names)
            assert await getattr(cluster, name).resources()

    run_program(program, secrets=secrets, preview=True)
    return names


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("kubernetes", {"kubeconfig", "oidcKubeconfig", "publicKubeconfig"}),
        ("talos", {"talosconfig"}),
        ("token", set()),
    ],
)
def test_rotation_hides_only_the_outputs_that_it_changes(kind, expected):
    assert unknown_outputs(rotating(kind)) == expected


def test_resumed_rotation_knows_its_ca():
    topology = load(small_cluster("bare-metal") | rotating("kubernetes"))
    assert new_cas(topology, DeployedState(started_rotations={"kubernetes": 1})) == []


@pytest.mark.parametrize("name", ["kubeconfig", "talosconfig"])
def test_renewal_hides_only_the_output_with_that_certificate(name, monkeypatch):
    talos_client = _machine_secrets()["clientConfiguration"]["clientCertificate"]
    monkeypatch.setattr(CertRenewal, "renewed", [f" {KUBERNETES_CLIENT}" if name == "kubeconfig" else talos_client])
    assert unknown_outputs({}) == {name}


def test_import_hides_the_talosconfig():
    secrets = {"talos-stacks:machineSecrets": write_secrets_yaml(generate_secrets("v1.6"))}
    assert unknown_outputs({"secrets": {"importFrom": "machineSecrets"}}, secrets) == {"talosconfig"}


PROVIDERS = {
    "plain": {"kubeconfig": KUBECONFIG},
    "identified": {"kubeconfig": KUBECONFIG, "clusterIdentifier": "main"},
    "tunnel": {"kubeconfig": KUBECONFIG.replace("127.0.10.5", "localhost")},
    "other-cluster": {"kubeconfig": OTHER_CA},
    "from-file": {"kubeconfig": "~/.kube/config"},
    "default": {},
}


KIND = "pulumi:providers:kubernetes"
NAMESPACE = {"urn:pulumi:lab::p::kubernetes:core/v1:Namespace::apps": {"type": "kubernetes:core/v1:Namespace"}}
STATE = [
    {"type": tokens.CLUSTER, "urn": f"urn:pulumi:lab::p::{tokens.CLUSTER}::main", "outputs": {"kubeconfig": KUBECONFIG}}
]


def deploy_providers(monkeypatch, objects=NAMESPACE, failures=()):
    stack = {f"urn:pulumi:lab::p::{KIND}::{name}": {"type": KIND, "outputs": item} for name, item in PROVIDERS.items()}
    monkeypatch.setattr(Mocks, "call", lambda *_: ({"outputs": stack | objects}, failures))


def guard(kubeconfig, cas=(), renewed=(), preview=True):
    credentials = NewCredentials(cas, renewed, is_import=False)
    run_program(
        lambda: guard_kubeconfig(StateIndex(STATE), pulumi.Output.secret(kubeconfig), credentials).future(),
        preview=preview,
    )


def providers_in(text):
    return re.findall(r'Kubernetes provider "(.*?)"', str(text))


@pytest.mark.parametrize("preview", [True, False])
@pytest.mark.parametrize(
    ("change", "names", "reason"),
    [
        ({"kubeconfig": KUBECONFIG, "cas": ["kubernetes"]}, ["plain", "tunnel"], "would get a new CA"),
        ({"kubeconfig": OTHER_CA}, ["plain", "tunnel"], "would get a new CA"),
        ({"kubeconfig": MOVED}, ["plain"], "would get the server https://127.0.10.6:6443"),
    ],
    ids=["Kubernetes CA", "resumed rotation", "endpoint"],
)
def test_kubeconfig_fails_unless_each_replaced_provider_is_named(change, names, reason, preview, monkeypatch):
    deploy_providers(monkeypatch)
    with pytest.raises(pulumi.RunError, match=reason) as error:
        guard(**change, preview=preview)
    assert providers_in(error.value) == names
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", ",".join(re.findall(r"--replace (\S+)`", str(error.value))))
    guard(**change, preview=preview)


def test_change_that_replaces_no_object_passes(monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    deploy_providers(monkeypatch, objects={})
    guard(MOVED)
    deploy_providers(monkeypatch)
    guard(KUBECONFIG, cas=["talos"])
    assert warnings == []
    guard(KUBECONFIG, renewed=[KUBERNETES_CLIENT])
    assert providers_in(warnings) == ["plain", "tunnel"] and "replaces nothing" in warnings[0]


def test_unreadable_stack_stops_a_new_kubeconfig(monkeypatch):
    deploy_providers(monkeypatch, failures=[("stackName", "timeout")])
    with pytest.raises(pulumi.RunError, match="it is unknown whether that replaces the objects"):
        guard(MOVED)
    guard(KUBECONFIG)


@pytest.mark.parametrize("change", ["rotation", "endpoint"])
def test_update_stops_before_it_begins_a_change_that_replaces_a_provider(change, monkeypatch):
    topology = small_cluster("bare-metal")
    kubeconfig = KUBECONFIG.replace("127.0.10.5", topology["nodes"][0]["address"])
    monkeypatch.setitem(PROVIDERS, "plain", {"kubeconfig": kubeconfig})
    state = deployed_resources(make_plan(topology, patches=ROOT / "patches"))
    monkeypatch.setattr(StateReader, "resources", state)
    secrets = {"urn": f"urn:a::b::{tokens.CLUSTER}${tokens.SECRETS}::c", "type": tokens.SECRETS, "outputs": {"id": "c"}}
    monkeypatch.setattr(
        StateReader, "read_during", reading([STATE[0] | {"outputs": {"kubeconfig": kubeconfig}}, secrets])
    )
    deploy_providers(monkeypatch)
    if change == "rotation":
        topology["secrets"] = {"rotations": {"kubernetes": 1}}
    else:
        topology["network"] |= {"vip": "10.30.0.100", "interface": "eth0"}
    with pytest.raises(pulumi.RunError, match=r'(?s)nothing was changed.*Kubernetes provider "plain"'):
        run_program(lambda: Cluster("main", ClusterArgs(topology)), preview=True)
