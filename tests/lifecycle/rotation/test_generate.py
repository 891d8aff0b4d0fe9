"""The history of secrets that were read from a running cluster."""

from talos_stacks.lifecycle.rotation.spec import ALREADY_ROTATED
from talos_stacks.lifecycle.rotation.steps import generate_secrets

CA = {"crt": "current", "key": "current"}
INPUTS = {"talos": 2, "kubernetes": 0, "token": 1, "talosFirst": CA, "kubernetesFirst": CA, "tokenFirst": "current"}


def test_rebuilt_history_gets_a_new_secret_only_for_a_later_rotation():
    state = generate_secrets({}, INPUTS | {ALREADY_ROTATED: True})
    assert state["talosPairs"] == [CA] * 3 and state["tokens"] == ["current"] * 2
    later = generate_secrets(state, INPUTS | {"token": 2})
    assert later["talosPairs"] == [CA] * 3 and [token == "current" for token in later["tokens"]] == [True, True, False]
