"""Changing the Kubernetes version of a running cluster."""

import pytest

from talos_stacks.releases.compatibility import kubernetes_upgrade_path_error
from tests.components.changes.support import change_of, errors, errors_for, lab_plan, notes, versions


def upgrade(old: str, new: str):
    return change_of(versions(kubernetes=new), deployed=lab_plan(versions(kubernetes=old)))


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("v1.34.2", "v1.36.1", "more than one minor version above"),
        ("v1.33.2", "v1.36.1", "more than one minor version above"),
        ("v1.36.1", "v1.35.4", "a minor version or more below"),
        ("v1.36.2", "v1.35.9", "a minor version or more below"),
    ],
)
def test_skipping_or_reverting_a_minor_version_is_rejected(old, new, problem):
    (error,) = errors(upgrade(old, new))
    assert error.startswith(f"versions.kubernetes: {new} is {problem} {old}")


@pytest.mark.parametrize(("old", "new"), [("v1.35.2", "v1.36.1"), ("v1.36.2", "v1.36.1"), ("v1.36.1", "v1.36.2")])
def test_next_minor_version_and_any_patch_release_are_accepted(old, new):
    assert errors(upgrade(old, new)) == []


def test_upgrade_note_lists_components_and_nodes_in_order():
    assert notes(upgrade("v1.35.2", "v1.36.1")) == [
        "plan: Kubernetes v1.35.2 to v1.36.1: kube-apiserver, kube-controller-manager, kube-scheduler and kube-proxy on"
        " lab-controlplane-01, lab-controlplane-02 and lab-controlplane-03, one component and one control plane at a"
        " time; then 5 kubelets, one at a time; no node reboots"
    ]
    assert notes(upgrade("v1.35.2", "v1.35.2")) == []


def test_note_for_one_drifted_worker_mentions_only_its_kubelet():
    change = upgrade("v1.36.1", "v1.36.1")
    change.state.kubernetes["lab-worker-02"] = {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.0"}
    assert notes(change) == ["plan: Kubernetes v1.36.0 to v1.36.1: 1 kubelet, one at a time; no node reboots"]


def test_each_component_of_a_partly_upgraded_node_is_checked():
    change = upgrade("v1.36.1", "v1.36.1")
    change.state.kubernetes["lab-controlplane-02"] = {
        "kube-apiserver": "registry.k8s.io/kube-apiserver:v1.36.1",
        "kubelet": "ghcr.io/siderolabs/kubelet:v1.34.9",
    }
    (error,) = errors(change)
    assert "v1.36.1 is more than one minor version above v1.34.9, which runs on lab-controlplane-02" in error


def test_removed_feature_gate_is_rejected_while_nodes_have_it(patches):
    (patches / "all/90-gate.yaml").write_text(
        "machine: {kubelet: {extraArgs: {feature-gates: HonorPVReclaimPolicy=true}}}\n"
    )
    deployed = lab_plan(versions(kubernetes="v1.35.2"), patches)
    (error,) = errors_for(versions(kubernetes="v1.36.1"), deployed=deployed)
    assert error.startswith(
        "versions.kubernetes: v1.36.1 does not start with the feature gate HonorPVReclaimPolicy of kubelet, which was"
        " removed in v1.36 but is set on lab-controlplane-01, "
    )
    assert "(machine.kubelet.extraArgs.feature-gates); remove it, and run `up` with the current Kubernetes" in error
    assert errors_for(versions(kubernetes="v1.35.3"), deployed=deployed) == []


def test_gate_that_the_new_version_locks_is_rejected(patches):
    (patches / "controlplane/90-gate.yaml").write_text(
        "cluster: {apiServer: {extraArgs: {feature-gates: 'kube:APIServerTracing=false'}}}\n"
    )
    deployed = lab_plan(versions(kubernetes="v1.33.4"), patches)
    (error,) = errors_for(versions(kubernetes="v1.34.3"), deployed=deployed)
    assert "the feature gate APIServerTracing of kube-apiserver, which is locked to true but has the other" in error


@pytest.mark.parametrize("suffix", ["-slim", "-rc.1", "+custom"])
def test_tag_with_a_suffix_counts_as_its_version(suffix):
    change = upgrade("v1.36.1", "v1.36.1")
    change.state.kubernetes["lab-worker-02"] = {"kubelet": f"ghcr.io/siderolabs/kubelet:v1.36.1{suffix}"}
    assert errors(change) == notes(change) == []
    change.state.kubernetes["lab-worker-02"] = {"kubelet": f"ghcr.io/siderolabs/kubelet:v1.34.1{suffix}"}
    (error,) = errors(change)
    assert f"more than one minor version above v1.34.1{suffix}" in error
    assert "cannot skip" in kubernetes_upgrade_path_error(f"v1.34.1{suffix}", f"v1.36.1{suffix}")
