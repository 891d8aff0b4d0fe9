"""A state of an earlier release keeps its components without children, and new nodes get none."""

from unittest.mock import patch

from talos_stacks.components.state.migrations import BARE_METAL_NODE, MACHINE_CONFIG, StateReader

from tests.components.mocked import requests
from tests.components.stored_state import reading
from tests.e2e.support.small import small_cluster


def test_only_nodes_in_the_state_keep_their_components():
    state = [
        {"urn": f"urn:pulumi:small::talos-stacks::{token}::{name}", "type": token}
        for token in (BARE_METAL_NODE, MACHINE_CONFIG)
        for name in ("small-worker", "removed-worker")
    ]
    with patch.object(StateReader, "read_during", reading(state)):
        registered = requests(small_cluster("bare-metal"), preview=True)
    expected = {f"{BARE_METAL_NODE}::small-worker", f"{MACHINE_CONFIG}::small-worker"}
    assert {
        f"{item.type}::{name}" for (kind, name), item in registered.items() if kind in ("Node", "MachineConfig")
    } == expected
    assert expected <= {urn.rpartition("$")[2] for urn in registered["Kubeconfig", "kubeconfig"].dependencies}
