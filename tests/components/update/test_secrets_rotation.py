"""The resources that a secrets rotation adds to a cluster, and their order."""

import base64
from functools import cache
from typing import Any

import pytest

from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machinery import parse_configuration
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.mocked import Inputs, Request, plain, registered, requests
from tests.examples import lab_cluster

pytestmark = pytest.mark.slow

ROTATED, ROTATION = ("RotatedSecrets", "rotated-secrets"), ("Rotation", "rotation")


def cluster(**rotations: int) -> dict[str, Any]:
    topology: dict[str, Any] = lab_cluster()
    return {**topology, "secrets": {"generate": True, "rotations": rotations}}


@cache
def inputs(**rotations: int) -> dict[tuple[str, str], Inputs]:
    return registered(cluster(**rotations))


@cache
def rotation_requests(**rotations: int) -> dict[tuple[str, str], Request]:
    return requests(cluster(**rotations))


def dependency_names(request: Request) -> set[str]:
    return {urn.rpartition("::")[2] for urn in request.dependencies}


def test_stack_without_rotations_has_no_rotation_resources() -> None:
    resources = registered({**cluster(), "secrets": {"generate": True}})
    assert resources.keys() == inputs(talos=0).keys()
    assert not {ROTATED, ROTATION} & resources.keys()


def test_rotated_secrets_are_protected_and_stored_before_rollout() -> None:
    resources = rotation_requests(talos=1, kubernetes=1)
    rotated = resources[ROTATED]
    assert rotated.protect
    secret = {"talosPairs", "talosClient", "kubernetesPairs", "kubernetesClient", "etcdPairs", "tokens"}
    assert {*rotated.additionalSecretOutputs} == secret
    assert "rotated-secrets" in dependency_names(resources[ROTATION])
    provider = resources["talos-lifecycle", "rotation"]
    assert {rotated.provider.split("::")[3], resources[ROTATION].provider.split("::")[3]} == {provider.name}


def test_resources_that_contact_nodes_wait_for_rotation() -> None:
    resources = rotation_requests(talos=1, kubernetes=1)
    assert "rotation" in dependency_names(resources["talos-lifecycle", "machines"])
    for (kind, name), request in resources.items():
        if kind in ("ConfigurationApply", "Bootstrap", "Kubeconfig"):
            assert "rotation" in dependency_names(request), name


@pytest.mark.parametrize(("kind", "other"), [("talos", "kubernetes"), ("kubernetes", "talos")])
def test_clients_use_only_the_newest_talos_ca(kind: str, other: str) -> None:
    resources: Any = plain(inputs(**{kind: 1}))
    rotated = resources[ROTATED]
    ca = base64.b64decode(resources["Bootstrap", "bootstrap"]["clientConfiguration"]["caCertificate"]).decode()
    assert ca == resources["talos-lifecycle", "machines"]["ca"]
    assert (ca == rotated["talosFirst"]["crt"]) is (kind == "kubernetes")
    assert (rotated[kind], rotated[other]) == (1, 0)


def test_configs_get_the_newest_etcd_ca_and_other_rotations_do_not_read_it() -> None:
    resources: Any = plain(inputs(etcd=1))
    configs = (
        values["machineConfigurationInput"] for (kind, _), values in resources.items() if kind == "ConfigurationApply"
    )
    cas = {parse_configuration(config).key_pair("cluster", "etcd", "ca").crt for config in configs}
    old, new = (pair["crt"] for pair in resources[ROTATION]["etcdPairs"])
    assert cas == {new, ""} and old == resources[ROTATED]["etcdFirst"]["crt"] != new
    assert "etcdPairs" not in inputs(token=1)[ROTATION], "an older state lacks it, so a preview would not know it"


def test_token_rotation_adds_a_new_bootstrap_token() -> None:
    resources: Any = plain(inputs(token=1))
    assert resources[ROTATED]["token"] == 1 and resources[ROTATED]["tokenFirst"]
    assert resources[ROTATION]["tokens"][0] == resources[ROTATED]["tokenFirst"] != resources[ROTATION]["tokens"][1]


@pytest.mark.parametrize(
    ("requested", "done", "is_due"),
    [
        ({}, {}, False),
        ({"token": 1}, {}, True),
        ({"token": 1}, {"token": 1}, False),
        ({"talos": 2}, {"talos": 1}, True),
        ({"talos": 1}, {"talos": 2}, False),
    ],
)
def test_rotation_is_due_until_all_nodes_have_the_new_secrets(requested, done, is_due):
    state = DeployedState(started_rotations=requested, completed_rotations=done)
    assert bool(PendingChanges(load(cluster(**requested)), state).rotations) is is_due
