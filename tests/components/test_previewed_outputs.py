"""What a preview says about the cluster's credentials, and about the Kubernetes providers that use them."""

import pulumi
import pytest
from talos_stacks.components.outputs.kubernetes_providers import warn_of_replacements
from talos_stacks.components.outputs.unknown import NewCredentials, new_cas
from talos_stacks.components.state.cert_renewal import CertRenewal
from talos_stacks.components.testing.mocks import _machine_secrets

from talos_stacks import Cluster, ClusterArgs
from talos_stacks.deployed.state import DeployedState
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology import load
from tests.components.mocked import KUBECONFIG, Mocks, run_program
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
    [("kubernetes", {"kubeconfig", "oidcKubeconfig"}), ("talos", {"talosconfig"}), ("token", set())],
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


def warnings_for(monkeypatch, kubeconfig, cas=(), renewed=(), failures=()):
    kind = "pulumi:providers:kubernetes"
    stack = {f"urn:pulumi:lab::p::{kind}::{name}": {"type": kind, "outputs": item} for name, item in PROVIDERS.items()}
    monkeypatch.setattr(Mocks, "call", lambda *_: ({"outputs": stack}, failures))
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    state = StateIndex([{"type": tokens.CLUSTER, "outputs": {"kubeconfig": KUBECONFIG}}])
    credentials = NewCredentials(cas, renewed, is_import=False)
    run_program(lambda: warn_of_replacements(state, pulumi.Output.secret(kubeconfig), credentials), preview=True)
    return warnings


@pytest.mark.parametrize(
    ("change", "names", "reason"),
    [
        ({"kubeconfig": KUBECONFIG, "cas": ["talos"]}, [], ""),
        ({"kubeconfig": KUBECONFIG, "cas": ["kubernetes"]}, ["plain", "tunnel"], "gets a new CA"),
        ({"kubeconfig": OTHER_CA}, ["plain", "tunnel"], "gets a new CA"),
        ({"kubeconfig": MOVED}, ["plain"], "gets the server https://127.0.10.6:6443"),
        ({"kubeconfig": KUBECONFIG, "renewed": [KUBERNETES_CLIENT]}, ["plain", "tunnel"], "replaces nothing"),
    ],
    ids=["Talos CA", "Kubernetes CA", "resumed rotation", "endpoint", "renewal"],
)
def test_warning_names_each_provider_that_the_preview_replaces(change, names, reason, monkeypatch):
    warnings = warnings_for(monkeypatch, **change)
    assert [warning.split('"')[1] for warning in warnings] == names
    assert all(reason in warning and "`cluster_identifier`" in warning for warning in warnings)


def test_unreadable_stack_is_reported(monkeypatch):
    (warning,) = warnings_for(monkeypatch, MOVED, failures=[("stackName", "timeout")])
    assert warning.startswith("could not check whether each Kubernetes provider")
