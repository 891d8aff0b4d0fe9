"""Which changes a held node allows."""

import pytest
from talos_stacks.components.changes.analysis import ERRORS, analyze
from talos_stacks.components.changes.nodes import (
    check_control_plane_scheduling,
    check_held_lockout,
    check_held_replacements,
)

from talos_stacks.machineconfig import PlanError
from tests.components.changes.small_stacks import HOLD, Small, assert_reports
from tests.components.changes.support import ExamplePlatform, change_of, lab_plan, versions
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, PREVIOUS_CONTRACT, PREVIOUS_KUBERNETES, kubernetes_release

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = 0, 3


def holding(index, **settings):
    def edit(cluster):
        cluster["nodes"][index]["hold"] = True
        cluster.update(settings)

    return edit


@pytest.mark.parametrize(
    ("index", "running", "settings", "error"),
    [
        (WORKER, PREVIOUS_KUBERNETES, {}, ""),
        (CONTROL_PLANE, NEXT_KUBERNETES_PATCH, {}, ""),
        (CONTROL_PLANE, PREVIOUS_KUBERNETES, {}, f"out of the upgrade to Kubernetes {KUBERNETES}"),
        (WORKER, kubernetes_release(2, 0), {}, "is more than one minor version above"),
        (WORKER, KUBERNETES, {"secrets": {"generate": True, "rotations": {"talos": 1}}}, "out of the rotation of"),
        (
            WORKER,
            KUBERNETES,
            {"endpoint": "https://api.example.net:6443"},
            "out of the change of the Kubernetes endpoint",
        ),
    ],
)
def test_only_changes_that_need_the_held_node_are_rejected(index, running, settings, error):
    deployed = lab_plan(versions(kubernetes=running))
    errors = "\n".join(map(str, analyze(change_of(holding(index, **settings), deployed=deployed), ERRORS)))
    assert error in errors and bool(errors) == bool(error)


def test_node_that_has_not_joined_cannot_be_held():
    change = change_of(holding(WORKER), deployed=lab_plan(lambda cluster: cluster["nodes"].pop(WORKER)))
    (error,) = analyze(change, ERRORS)
    assert "lab-worker-01 has not joined the cluster" in str(error)


def test_held_node_is_neither_replaced_nor_retired():
    (error,) = check_held_replacements(change_of(holding(WORKER)), ["lab-worker-01", "lab-worker-02"])
    assert "leaves lab-worker-01 as it is" in str(error)
    with pytest.raises(PlanError, match="contradicts `retire: true`"):
        lab_plan(lambda cluster: cluster["nodes"][WORKER].update(hold=True, retire=True))


class Assigning(ExamplePlatform):
    assigns_addresses = True


HELD_AND_MOVED = Small(w1=HOLD | {"address": "10.30.0.29"})
PLAINTEXT, PATCH_RELEASE = {"apiServer.encryption": "writes"}, {"versions.kubernetes": NEXT_KUBERNETES_PATCH}
BY_DIGEST = {"cp1": {"kube-apiserver": f"registry.k8s.io/kube-apiserver@sha256:{'0' * 64}"}}


@pytest.mark.parametrize(
    ("new", "state", "step"),
    [
        (Small(w1=HOLD), {"contract": PREVIOUS_CONTRACT}, "keeps w1 out of the contract raise"),
        (HELD_AND_MOVED, {}, "keeps w1 out of the change of its address"),
        (HELD_AND_MOVED, {"platform": Assigning()}, ""),
        (Small(keys=PLAINTEXT, cp1=HOLD), {}, "keeps cp1 out of the change of the encryption at rest"),
        (Small(keys=PLAINTEXT, w1=HOLD), {}, ""),
        (
            Small(keys=PATCH_RELEASE, cp1=HOLD),
            {},
            f"keeps cp1 out of the upgrade to Kubernetes {NEXT_KUBERNETES_PATCH}",
        ),
        (Small(keys=PATCH_RELEASE, cp1=HOLD), {"kubernetes": BY_DIGEST}, ""),
        (Small(cp1=HOLD), {}, ""),
        (Small("cp1 cp2 w1", cp1=HOLD), {}, ""),
    ],
)
def test_change_is_rejected_if_the_held_node_could_not_work_after_it(between, new, state, step):
    assert_reports(check_held_lockout(between(Small(), new, **state)), step)


def test_held_control_plane_is_not_reported_as_tainted(between):
    old, new = ({"allowSchedulingOnControlPlanes": value} for value in (True, False))
    change = between(Small("cp1 cp2 w1", old), Small("cp1 cp2 w1", new, cp1=HOLD))
    assert_reports(check_control_plane_scheduling(change), "which taints cp2 and takes")
