"""A change that has failed on one node stays away from the next, also if an inspection times out."""

from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.effect_gate import EffectGate

from talos_stacks.deployed.state import AppliedConfig, DeployedState
from talos_stacks.lifecycle.inspection.effects import Inspection
from talos_stacks.lifecycle.inspection.fault import Fault
from tests.components.rollout.support import WORKERS, lab_topology

FINE = Inspection({"volumes": []}, {})
FAULTY = Inspection({"volumes": [Fault("volume u-data", "has failed", "")]}, {})
UNKNOWN = Inspection({}, {"volumes": "timed out"})


async def pass_gate(memory, before, desired, other):
    """Each list has the results of one kind of inspection. The last one repeats."""
    topology = lab_topology()
    changed, node = map(topology.node, WORKERS[:2])
    state = DeployedState({changed.name: AppliedConfig(changed.name, str(changed.address), "new")})
    credentials = AsyncMock(return_value=memory.credentials)
    gate = EffectGate(RolloutContext(topology, topology.controlplanes, credentials, memory.wait_options(), state))
    results = {(node.name, ""): [*before], (node.name, "new"): [*desired], (changed.name, ""): [*other]}

    async def inspect(_, inspected, config):
        left = results[inspected.name, config]
        return left.pop(0) if len(left) > 1 else left[0]

    gate._inspect = inspect
    gate._desired_config = AsyncMock(return_value="new")
    await gate.record(node)
    await gate.reject_known_failure(node, "new")


@pytest.mark.parametrize(
    ("before", "desired", "other", "error"),
    [
        ([FINE], [UNKNOWN], [FAULTY], "timed out"),
        ([UNKNOWN], [FAULTY], [FAULTY], "timed out"),
        ([FINE], [UNKNOWN, FAULTY], [UNKNOWN, FAULTY], "the change fails on"),
    ],
)
async def test_timeout_does_not_let_a_known_failure_spread(memory, before, desired, other, error):
    with pytest.raises(pulumi.RunError, match=error):
        await pass_gate(memory, before, desired, other)


@pytest.mark.parametrize(
    ("before", "desired", "other", "warns"),
    [
        (UNKNOWN, UNKNOWN, FINE, False),
        (UNKNOWN, FINE, FAULTY, False),
        (FAULTY, FAULTY, FAULTY, False),
        (FINE, Inspection({}, {"labels": "timed out"}), FAULTY, False),
        (FINE, FAULTY, UNKNOWN, True),
    ],
)
async def test_timeout_blocks_no_unrelated_change(memory, monkeypatch, before, desired, other, warns):
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    await pass_gate(memory, [before], [desired], [other])
    assert warn.called == warns
