"""A change that has failed on one node stays away from the next, also if an inspection times out."""

from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.effect_gate import EffectGate

from talos_stacks.clients.talos import Client, Code, NotReady, TalosError
from talos_stacks.lifecycle.inspection.effects import GATED, Inspection
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.lifecycle.node.config_trial import MARK
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.components.rollout.support import WORKERS, lab_topology

FINE = Inspection({"volumes": []}, {})
FAULTY = Inspection({"volumes": [Fault("volume u-data", "has failed", "")]}, {})
UNKNOWN = Inspection({}, {"volumes": "timed out"})
WARNING = Inspection({"volumes": [Fault("volume u-data", "is small", "", blocks=False)]}, {})
WORKER_CONFIG = "version: v1alpha1\nmachine: {type: worker}\n"


def gate_of(memory, topology, state):
    credentials = AsyncMock(return_value=memory.credentials)
    gate = EffectGate(RolloutContext(topology, topology.controlplanes, credentials, memory.wait_options(), state))
    gate._desired_config = AsyncMock(return_value="new")
    return gate


async def pass_gate(memory, before, desired, other):
    """Each list has the results of one kind of inspection. The last one repeats."""
    topology = lab_topology()
    changed, node = map(topology.node, WORKERS[:2])
    state = DeployedState(nodes={changed.name: AppliedConfig(changed.name, str(changed.address), "new")})
    gate = gate_of(memory, topology, state)
    results = {(node.name, ""): [*before], (node.name, "new"): [*desired], (changed.name, ""): [*other]}

    async def inspect(_, inspected, config):
        left = results[inspected.name, config]
        return left.pop(0) if len(left) > 1 else left[0]

    gate._inspect = inspect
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
        (FINE, FAULTY, WARNING, False),
        (UNKNOWN, FAULTY, UNKNOWN, False),
        (FAULTY, Inspection(FAULTY.faults, {"labels": "timed out"}), FAULTY, False),
    ],
)
async def test_timeout_blocks_no_unrelated_change(memory, monkeypatch, before, desired, other, warns):
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    await pass_gate(memory, [before], [desired], [other])
    assert warn.called == warns


async def test_change_that_requests_nothing_new_inspects_no_other_node(memory):
    assert await pass_gate(memory, [FINE], [FINE], other=[]) is None


async def test_nodes_own_fault_does_not_block_its_repair(memory):
    topology = lab_topology()
    node = topology.node(WORKERS[0])
    gate = gate_of(
        memory, topology, DeployedState(nodes={node.name: AppliedConfig(node.name, str(node.address), "new")})
    )
    gate._inspect = AsyncMock(return_value=FAULTY)
    await gate.record(node, is_new=True)
    assert await gate.reject_known_failure(node, "new") is None


@pytest.mark.parametrize("earlier", [{"has_imported_secrets": True}, {"kubeconfig": ("urn", "url")}])
async def test_fault_of_an_unchanged_node_stops_only_a_new_cluster(memory, monkeypatch, earlier):
    monkeypatch.setattr(EffectGate, "_inspect", AsyncMock(return_value=FAULTY))
    await gate_of(memory, lab_topology(), DeployedState(**earlier)).wait_for_new_cluster()
    with pytest.raises(NotReady, match="u-data"):
        await gate_of(memory, lab_topology(), DeployedState()).wait_for_new_cluster()


@pytest.mark.parametrize("is_brief", [True, False])
async def test_silent_node_may_have_the_change_although_the_state_lacks_it(memory, monkeypatch, is_brief):
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    topology = lab_topology()
    changed, node = map(topology.node, WORKERS[:2])
    memory.add(changed.name, "worker", str(changed.address))
    silence = TalosError(changed.name, Code.UNAVAILABLE, "no connection")
    answers = AsyncMock(side_effect=[silence, MARK] if is_brief else silence)
    monkeypatch.setattr(Client, "machine_configuration", answers)
    state = DeployedState(nodes={changed.name: AppliedConfig(changed.name, str(changed.address), "old")})
    gate = gate_of(memory, topology, state)
    faulty = Inspection({GATED[0].name: FAULTY.faults["volumes"]}, {})
    gate._inspect = AsyncMock(side_effect=[Inspection({GATED[0].name: []}, {}), faulty, faulty])
    await gate.record(node)
    with pytest.raises(pulumi.RunError, match="the change fails on") if is_brief else nullcontext():
        await gate.reject_known_failure(node, "new")
    assert warn.called is not is_brief


@pytest.mark.parametrize(
    ("active", "is_rejected"),
    [
        pytest.param(WORKER_CONFIG, True, id="new config"),
        pytest.param(f"{WORKER_CONFIG}keyOfANewerTalos: true\n", True, id="unknown key"),
        pytest.param(f"{WORKER_CONFIG}debug: true\n", False, id="other config"),
        pytest.param("{", False, id="unreadable"),
    ],
)
async def test_fault_counts_only_on_a_node_that_runs_its_new_config(memory, monkeypatch, active, is_rejected):
    topology = lab_topology()
    other, node = map(topology.node, WORKERS[:2])
    memory.add(other.name, "worker", str(other.address))
    monkeypatch.setattr(Client, "machine_configuration", AsyncMock(return_value=active))
    state = DeployedState(nodes={other.name: AppliedConfig(other.name, str(other.address), "old")})
    gate = gate_of(memory, topology, state)
    gate._desired_config.return_value = WORKER_CONFIG
    gate._inspect = AsyncMock(side_effect=[FINE, FAULTY, FAULTY])
    await gate.record(node)
    with pytest.raises(pulumi.RunError, match="the change fails on") if is_rejected else nullcontext():
        await gate.reject_known_failure(node, WORKER_CONFIG)
    assert gate._inspect.await_count == 2 + is_rejected


async def test_new_node_of_an_imported_cluster_must_pass_before_the_kubeconfig(memory):
    topology = lab_topology()
    gate = gate_of(memory, topology, DeployedState(has_imported_secrets=True))
    gate._inspect = AsyncMock(return_value=FAULTY)
    await gate.record(topology.node(WORKERS[0]), is_new=True)
    with pytest.raises(NotReady, match=f"{WORKERS[0]} .*u-data"):
        await gate.wait_for_new_cluster()
