"""The new secrets of a rotation, and the history of those that were read from a running cluster."""

from dataclasses import asdict

import pytest

from talos_stacks import machinery
from talos_stacks.lifecycle.rotation.spec import ALREADY_ROTATED, changed
from talos_stacks.lifecycle.rotation.steps import generate_secrets
from talos_stacks.machinery.pem import pem_label, read_key

CA = {"crt": "current", "key": "current"}
INPUTS = {"talos": 2, "kubernetes": 0, "token": 1, "talosFirst": CA, "kubernetesFirst": CA, "tokenFirst": "current"}
INPUTS |= {"etcd": 1, "etcdFirst": CA, "contract": "v1.15"}


def test_rebuilt_history_gets_a_new_secret_only_for_a_later_rotation():
    state = generate_secrets({}, INPUTS | {ALREADY_ROTATED: True})
    assert state["talosPairs"] == [CA] * 3 and state["tokens"] == ["current"] * 2
    later = generate_secrets(state, INPUTS | {"token": 2})
    assert later["talosPairs"] == [CA] * 3 and [token == "current" for token in later["tokens"]] == [True, True, False]


@pytest.mark.parametrize(("contract", "label", "bits"), [("v1.14", "ED25519", 256), ("v1.15", "EC", 384)])
def test_new_cas_get_the_key_types_of_the_contract_and_a_raise_alone_changes_none(contract, label, bits):
    bundle = machinery.generate_secrets("v1.6")
    first = {"talosFirst": bundle.os, "kubernetesFirst": bundle.k8s, "etcdFirst": bundle.etcd}
    inputs = INPUTS | {name: asdict(pair) for name, pair in first.items()} | {"talos": 1, "kubernetes": 1}
    state = generate_secrets({}, inputs | {"contract": contract})
    assert {pem_label(pair["key"]) for pair in (state["talosPairs"][1], state["talosClient"])} == {
        f"{label} PRIVATE KEY"
    }
    others = (state["kubernetesPairs"][1], state["kubernetesClient"], state["etcdPairs"][1])
    assert {read_key(pair["key"]).key_size for pair in others} == {bits}
    assert changed(inputs | {"contract": "v1.14"}, inputs) == [] and generate_secrets(state, inputs) == state


def test_state_from_before_the_rotation_of_the_etcd_ca_has_no_change():
    older = {name: value for name, value in INPUTS.items() if "etcd" not in name and name != "contract"}
    assert changed(older, INPUTS | {"etcd": 0}) == [] and changed(older, INPUTS) == ["etcd"]
