"""An update must not close /readyz before the nodes have stopped checking it."""

import pytest
from talos_stacks.components.changes.kubeprism import check_readiness_endpoint

from tests.components.changes.small_stacks import HOLD, Small, assert_reports
from tests.components.changes.support import errors_for, lab_plan, versions
from tests.versions import CONTRACT_1_15

pytestmark = pytest.mark.slow


def without(*defaults):
    return versions(**CONTRACT_1_15, withoutDefaults=list(defaults))


def test_anonymous_access_ends_one_update_after_the_readiness_check():
    both, first = without("api-server-probes", "kubeprism-readiness"), without("kubeprism-readiness")
    (error,) = errors_for(both, deployed=lab_plan(without()))
    assert "the API servers would reject the anonymous readiness check of KubePrism" in error
    assert errors_for(first, deployed=lab_plan(without())) == []
    assert errors_for(both, deployed=lab_plan(first)) == []
    assert errors_for(without(), deployed=lab_plan(both)) == []


def test_control_plane_that_is_held_or_has_already_closed_readyz_blocks_nothing(between):
    closed = {"versions": CONTRACT_1_15 | {"withoutDefaults": ["api-server-probes", "kubeprism-readiness"]}}
    old, new = Small(keys={"versions": CONTRACT_1_15}), Small(keys=closed)
    assert_reports(check_readiness_endpoint(between(old, Small(keys=closed, cp1=HOLD))))
    change = between(old, new)
    assert_reports(check_readiness_endpoint(change), "KubePrism on w1")
    nodes = {**change.state.nodes, "cp1": between(new, new).state.nodes["cp1"]}
    assert_reports(check_readiness_endpoint(between(old, new, nodes=nodes)))
