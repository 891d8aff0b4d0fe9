"""Which changes a held node allows."""

import pytest
from talos_stacks.components.changes.analysis import ERRORS, analyze
from talos_stacks.components.changes.nodes import check_held_replacements

from talos_stacks.machineconfig import PlanError
from tests.components.changes.support import change_of, lab_plan, versions
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, PREVIOUS_KUBERNETES, kubernetes_release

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
