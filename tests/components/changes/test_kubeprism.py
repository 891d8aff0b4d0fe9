"""An update must not close /readyz before the nodes have stopped checking it."""

import pytest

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
