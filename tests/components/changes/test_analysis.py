"""Which rules run, and how their findings are combined."""

import pytest

from tests.components.changes.support import (
    change_of,
    combined,
    edit_node,
    errors,
    errors_for,
    lab_plan,
    unchanged,
    versions,
    warnings,
    warnings_for,
    without,
)


def test_unchanged_stack_file_has_no_errors_or_warnings():
    assert warnings_for(unchanged) == []


def test_cluster_without_bootstrap_can_change_freely():
    change = change_of(without("lab-controlplane-02", "lab-worker-01"), bootstrapped=False)
    assert (errors(change), warnings(change)) == ([], [])


def test_all_errors_are_reported_at_once():
    edit = combined(
        edit_node(1, address="127.0.10.19"),
        edit_node(4, address="127.0.10.29"),
        versions(contract="v1.12", kubernetes="v1.34.1"),
        without("lab-controlplane-03"),
    )
    assert [error.partition(":")[0] for error in errors_for(edit)] == [
        "nodes",
        "nodes[1].address",
        "nodes[3].address",
        "versions.contract",
        "versions.kubernetes",
    ]


@pytest.mark.parametrize(
    ("patch", "check"),
    [
        ("kubelet:\n    image: ghcr.io/siderolabs/kubelet:v1.34.1\n", "topology-owned"),
        ("install:\n    image: registry.example.internal/installer:v1.13.9\n", "installer"),
    ],
    ids=["kubelet", "installer"],
)
def test_image_set_by_a_waived_patch_is_not_a_change(patch, check, patches):
    (patches / "worker/70-own.yaml").write_text(f"machine:\n  {patch}")

    def waive(cluster):
        cluster["waivers"] = [{"check": check, "reason": "this node is held back"}]

    assert warnings_for(waive, deployed=lab_plan(waive, patches), patches=patches) == []
