"""What a rotation changes of the resources of a cluster: where none was asked for, nothing."""

import base64
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from components.secrets_rotation import is_rotation_due
from components.state.deployed import Record
from talos_stacks.topology import load
from tests.components.mocked import Inputs, Request, plain, registered, requests

ROOT = Path(__file__).parents[2]
ROTATED, ROTATION = ("RotatedSecrets", "rotated-secrets"), ("Rotation", "rotation")


def cluster(**rotations: int) -> dict[str, Any]:
    found: dict[str, Any] = yaml.safe_load((ROOT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"]
    return {**found, "secrets": {"generate": True, "rotations": rotations}}


@cache
def inputs(**rotations: int) -> dict[tuple[str, str], Inputs]:
    return registered(cluster(**rotations))


@cache
def asked(**rotations: int) -> dict[tuple[str, str], Request]:
    return requests(cluster(**rotations))


def ends(request: Request) -> set[str]:
    return {urn.rpartition("::")[2] for urn in request.dependencies}


def test_a_stack_that_rotated_nothing_has_the_same_resources_as_before() -> None:
    found = registered({**cluster(), "secrets": {"generate": True}})
    assert found.keys() == inputs(talos=0).keys()
    assert not {ROTATED, ROTATION} & found.keys()


def test_the_rotated_secrets_are_protected_and_secret_and_kept_before_a_machine_is_asked() -> None:
    found = asked(talos=1, kubernetes=1)
    made = found[ROTATED]
    assert made.protect
    secret = {"talosPairs", "talosClient", "kubernetesPairs", "kubernetesClient", "tokens"}
    assert {*made.additionalSecretOutputs} == secret
    assert "rotated-secrets" in ends(found[ROTATION])
    keeper = found["talos-lifecycle", "rotation"]
    assert {made.provider.split("::")[3], found[ROTATION].provider.split("::")[3]} == {keeper.name}


def test_whoever_asks_a_machine_comes_after_the_rotation() -> None:
    found = asked(talos=1, kubernetes=1)
    assert "rotation" in ends(found["talos-lifecycle", "machines"])
    for (kind, name), request in found.items():
        if kind in ("ConfigurationApply", "Bootstrap", "Kubeconfig"):
            assert "rotation" in ends(request), name


@pytest.mark.parametrize(("kind", "other"), [("talos", "kubernetes"), ("kubernetes", "talos")])
def test_machines_are_called_with_the_newest_talos_ca_alone(kind: str, other: str) -> None:
    found: Any = plain(inputs(**{kind: 1}))
    made = found[ROTATED]
    authority = base64.b64decode(found["Bootstrap", "bootstrap"]["clientConfiguration"]["caCertificate"]).decode()
    assert authority == found["talos-lifecycle", "machines"]["ca"]
    assert (authority == made["talosFirst"]["crt"]) is (kind == "kubernetes")
    assert (made[kind], made[other]) == (1, 0)


def test_configurations_are_made_with_the_newest_bootstrap_token() -> None:
    found: Any = plain(inputs(token=1))
    assert found[ROTATED]["token"] == 1 and found[ROTATED]["tokenFirst"]
    assert found[ROTATION]["tokens"][0] == found[ROTATED]["tokenFirst"] != found[ROTATION]["tokens"][1]


@pytest.mark.parametrize(
    ("wanted", "done", "is_due"),
    [
        ({}, {}, False),
        ({"token": 1}, {}, True),
        ({"token": 1}, {"token": 1}, False),
        ({"talos": 2}, {"talos": 1}, True),
    ],
)
def test_rotation_is_due_until_all_nodes_have_the_new_secrets(wanted, done, is_due):
    assert is_rotation_due(load(cluster(**wanted)), Record(rotations=wanted, rotated=done)) is is_due
