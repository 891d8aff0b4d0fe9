"""The rule that unhealthy nodes change first, and the survey that finds them."""

import pytest

from talos_stacks.lifecycle.rollout.health import HealthSurvey
from tests.components.rollout.support import CONTROL_PLANES, WORKERS, lab_topology


@pytest.mark.parametrize("position", range(3))
async def test_order_is_unhealthy_then_interrupted_then_healthy(probe, position):
    topology = lab_topology()
    probe.unhealthy.add(CONTROL_PLANES[0])
    survey, node = HealthSurvey(probe, topology.nodes), topology.node(CONTROL_PLANES[position])
    groups = await survey.predecessors_of(node, interrupted=[CONTROL_PLANES[1]])
    assert groups == [{name} for name in CONTROL_PLANES[:position]]


async def test_node_has_no_predecessors_of_another_role(probe):
    topology = lab_topology()
    probe.unhealthy.add(CONTROL_PLANES[0])
    survey = HealthSurvey(probe, topology.nodes)
    assert await survey.predecessors_of(topology.workers[0], interrupted=[CONTROL_PLANES[1]]) == [set(), set()]


async def test_survey_keeps_its_result_until_refreshed(probe):
    survey = HealthSurvey(probe, lab_topology().nodes)
    assert await survey.unhealthy("worker") == set()
    probe.unhealthy.add(WORKERS[0])
    assert await survey.unhealthy("worker") == set()
    survey.refresh("worker")
    assert await survey.unhealthy("worker") == {WORKERS[0]}


async def test_early_survey_lets_no_node_skip_a_gate(probe):
    survey = HealthSurvey(probe, lab_topology().nodes)
    probe.unhealthy.add(CONTROL_PLANES[0])
    await survey.look_ahead("controlplane")
    probe.unhealthy.clear()
    assert await survey.unhealthy("controlplane") == set()
