"""Changing the Kubernetes version of a running cluster."""

import pytest
from talos_stacks.components.changes.kubernetes_version import check_removed_arguments, describe_upgrade

from talos_stacks.machinery.releases.compatibility import kubernetes_upgrade_path_error
from tests.components.changes.small_stacks import HOLD, Small, assert_reports, waivers
from tests.components.changes.support import change_of, errors, errors_for, lab_plan, notes, versions
from tests.documents import document
from tests.versions import (
    CONTRACT_1_13,
    DEFAULT,
    KUBERNETES,
    NEXT_KUBERNETES_PATCH,
    PREVIOUS_KUBERNETES,
    kubernetes_release,
)

pytestmark = pytest.mark.slow

OLD, OLDER = PREVIOUS_KUBERNETES, kubernetes_release(2, 2)
GATE = "HonorPVReclaimPolicy=true"


def upgrade(old: str, new: str):
    return change_of(versions(kubernetes=new), deployed=lab_plan(versions(kubernetes=old)))


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        (OLDER, KUBERNETES, "more than one minor version above"),
        (kubernetes_release(3, 2), KUBERNETES, "more than one minor version above"),
        (KUBERNETES, OLD, "a minor version or more below"),
        (NEXT_KUBERNETES_PATCH, kubernetes_release(1, 9), "a minor version or more below"),
    ],
)
def test_skipping_or_reverting_a_minor_version_is_rejected(old, new, problem):
    (error,) = errors(upgrade(old, new))
    assert error.startswith(f"versions.kubernetes: {new} is {problem} {old}")


@pytest.mark.parametrize(
    ("old", "new"), [(OLD, KUBERNETES), (NEXT_KUBERNETES_PATCH, KUBERNETES), (KUBERNETES, NEXT_KUBERNETES_PATCH)]
)
def test_next_minor_version_and_any_patch_release_are_accepted(old, new):
    assert errors(upgrade(old, new)) == []


def test_upgrade_note_lists_components_and_nodes_in_order():
    assert notes(upgrade(OLD, KUBERNETES)) == [
        f"plan: Kubernetes {OLD} to {KUBERNETES}: kube-apiserver, kube-controller-manager, kube-scheduler and"
        " kube-proxy on lab-controlplane-01, lab-controlplane-02 and lab-controlplane-03, one component and one control"
        " plane at a time; then 5 kubelets, one at a time; no node reboots"
    ]
    assert notes(upgrade(OLD, OLD)) == []


def test_note_for_one_drifted_worker_mentions_only_its_kubelet():
    change = upgrade(KUBERNETES, KUBERNETES)
    change.state.kubernetes["lab-worker-02"] = {"kubelet": f"ghcr.io/siderolabs/kubelet:{NEXT_KUBERNETES_PATCH}"}
    assert notes(change) == [
        f"plan: Kubernetes {NEXT_KUBERNETES_PATCH} to {KUBERNETES}: 1 kubelet on lab-worker-02, one at a time; no node"
        " reboots"
    ]


def test_each_component_of_a_partly_upgraded_node_is_checked():
    change = upgrade(KUBERNETES, KUBERNETES)
    change.state.kubernetes["lab-controlplane-02"] = {
        "kube-apiserver": f"registry.k8s.io/kube-apiserver:{KUBERNETES}",
        "kubelet": f"ghcr.io/siderolabs/kubelet:{OLDER}",
    }
    (error,) = errors(change)
    assert f"{KUBERNETES} is more than one minor version above {OLDER}, which runs on lab-controlplane-02" in error


@pytest.mark.parametrize(
    ("start", "patch", "path"),
    [
        (DEFAULT, document("KubeletConfig", extraArgs={"feature-gates": GATE}), "KubeletConfig:extraArgs"),
        (CONTRACT_1_13, f"machine: {{kubelet: {{extraArgs: {{feature-gates: {GATE}}}}}}}", "machine.kubelet.extraArgs"),
    ],
    ids=["document", "field"],
)
def test_removed_feature_gate_is_rejected_while_nodes_have_it(patches, start, patch, path):
    (patches / "all/90-gate.yaml").write_text(patch)
    deployed = lab_plan(versions(kubernetes="v1.35.2"), patches, start)
    (error,) = errors_for(versions(kubernetes="v1.36.1"), deployed=deployed, start=start)
    assert error.startswith(
        "versions.kubernetes: v1.36.1 does not start with the feature gate HonorPVReclaimPolicy of kubelet, which was"
        " removed in v1.36 but is set on lab-controlplane-01, "
    )
    assert f"({path}.feature-gates); remove it, and run `up` with the current Kubernetes" in error
    assert errors_for(versions(kubernetes="v1.35.3"), deployed=deployed, start=start) == []


def test_gate_that_the_new_version_locks_is_rejected(patches):
    (patches / "controlplane/90-gate.yaml").write_text(
        document("KubeAPIServerConfig", extraArgs={"feature-gates": "kube:APIServerTracing=false"})
    )
    deployed = lab_plan(versions(kubernetes="v1.33.4"), patches)
    (error,) = errors_for(versions(kubernetes="v1.34.3"), deployed=deployed)
    assert "the feature gate APIServerTracing of kube-apiserver, which is locked to true but has the other" in error


@pytest.mark.parametrize("suffix", ["-slim", "-rc.1", "+custom"])
def test_tag_with_a_suffix_counts_as_its_version(suffix):
    change = upgrade(KUBERNETES, KUBERNETES)
    change.state.kubernetes["lab-worker-02"] = {"kubelet": f"ghcr.io/siderolabs/kubelet:{KUBERNETES}{suffix}"}
    assert errors(change) == notes(change) == []
    change.state.kubernetes["lab-worker-02"] = {"kubelet": f"ghcr.io/siderolabs/kubelet:{OLDER}{suffix}"}
    (error,) = errors(change)
    assert f"more than one minor version above {OLDER}{suffix}" in error
    assert "cannot skip" in kubernetes_upgrade_path_error(f"{OLDER}{suffix}", f"{KUBERNETES}{suffix}")


def kubelet(version, *checks, **values):
    """Return a stack whose kubelets have these values."""
    keys = {"versions.kubernetes": version, **waivers(*checks)}
    return Small("cp1", keys, {"all/70-kubelet.yaml": document("KubeletConfig", **values)})


@pytest.mark.parametrize(
    ("reference", "error"), [(":v1.35.2", ""), (":v1.36.0", "HonorPVReclaimPolicy")], ids=["earlier", "same"]
)
def test_removed_gate_may_stay_only_in_a_component_that_is_pinned_to_an_earlier_version(between, reference, error):
    old = kubelet("v1.35.2", extraArgs={"feature-gates": GATE})
    new = kubelet("v1.36.1", "topology-owned", image=f"ghcr.io/siderolabs/kubelet{reference}")
    assert_reports(check_removed_arguments(between(old, new)), error)


def test_arguments_are_judged_only_for_a_new_minor_version(between):
    old = kubelet("v1.35.2", extraArgs={"feature-gates": GATE})
    images = {"cp1": {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.0"}}
    assert_reports(check_removed_arguments(between(old, kubelet("v1.36.1", extraArgs={"v": "2"}), kubernetes=images)))


def test_note_leaves_out_a_held_node_and_counts_the_batches(between):
    names, keys = "cp1 cp2 w1 w2 w3", {"versions.kubernetes": NEXT_KUBERNETES_PATCH, "rollout.workersAtOnce": 3}
    (note,) = describe_upgrade(between(Small(names), Small(names, keys, cp1=HOLD)))
    assert "kube-proxy on cp2, one component" in note and "4 kubelets on cp2, w1, w2 and w3, in 2 batches" in note
