"""The manual's table of Talos roles says what real Talos answered to each role."""

from pathlib import Path

import pytest

from talos_stacks.topology.talos_access import MANUAL, TALOS_ROLES
from tests.contract import recordings
from tests.contract.calls import OPERATOR, READER

CALLS = {
    "read the machine config with the CA keys": ("config", "configs"),
    "get an admin kubeconfig": ("kubeconfig",),
    "change the config": ("dry_same",),
    "read files": ("boot_id",),
    "read node status": ("version", "services", "machine_status"),
    "read etcd status": ("etcd_status", "members_local", "alarms"),
    "read manifests with the bootstrap token, up to Talos 1.14": ("manifests",),
    "take etcd snapshots": ("snapshot",),
    "pull images": ("pull_ok",),
}
"""The recorded calls behind each phrase of the table."""
HEALTHY = recordings.find("controlplane-healthy")
OPEN_MANIFESTS = [state for state in HEALTHY if state < "v1.15"]


def exchanges(role: str, name: str, states: list[str]) -> list[recordings.Document]:
    calls = (call for state in states for call in recordings.load(state)["calls"])
    return [call["wire"][-1] for call in calls if (call["as"], call["call"]) == (role, name)]


@pytest.mark.parametrize("role", TALOS_ROLES)
def test_role_table_matches_real_talos(role: str) -> None:
    lines = (Path(__file__).parents[2] / MANUAL).read_text().splitlines()
    (row,) = (line for line in lines if line.startswith(f"| `{role}` |"))
    for cell, expected in zip(row.split("|")[2:-1], ("OK", "PERMISSION_DENIED"), strict=True):
        for phrase in filter(None, (phrase.strip(" *") for phrase in cell.split(";"))):
            for name in CALLS[phrase]:
                states = OPEN_MANIFESTS if name == "manifests" else HEALTHY
                assert set(map(recordings.outcome, exchanges(role, name, states))) == {expected}, phrase


@pytest.mark.parametrize("role", [READER, OPERATOR])
def test_manifests_show_the_bootstrap_token_only_up_to_talos_1_14(role: str) -> None:
    first = {it["answers"][0]["resource"]["metadata"]["id"] for it in exchanges(role, "manifests", OPEN_MANIFESTS)}
    assert first == {"00-kubelet-bootstrapping-token"}
    later = exchanges(role, "manifests", [state for state in HEALTHY if state not in OPEN_MANIFESTS])
    assert set(map(recordings.outcome, later)) == {"PERMISSION_DENIED"}
