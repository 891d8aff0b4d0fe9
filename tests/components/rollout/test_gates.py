"""The runner of an update obeys each gate of a config. The gates that are fakes here have their own tests."""

import json
from dataclasses import replace
from functools import cache
from operator import attrgetter
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.gates import Gates

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.annotations import SOAK
from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutStopped
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.topology import load
from tests.components.rollout.support import CONTROL_PLANES, WORKERS, lab_topology
from tests.topology.stacks import valid


class GateError(Exception):
    pass


def config(kubelet="v1.35.0", **fields):
    machine = {"kubelet": {"image": f"ghcr.io/siderolabs/kubelet:{kubelet}"}, **fields}
    return json.dumps({"version": "v1alpha1", "machine": machine})


def state_with(node, text, mode="auto"):
    return DeployedState(nodes={node.name: AppliedConfig(f"::::::{node.name}", str(node.address), text, mode=mode)})


def use_vip(cluster):
    del cluster["endpoint"]
    cluster["network"]["vip"] = "192.168.1.120"


@cache
def topology_of(stack):
    return lab_topology() if stack == "lab" else load(valid("kubeadm", use_vip))


class Update:
    """``changed`` names the nodes whose action has run."""

    def __init__(self, memory, probe, topology, **context):
        for node in topology.nodes:
            memory.add(node.name, node.machine_type, node.address)
        probe.recovered.set()
        credentials = AsyncMock(return_value=memory.credentials)
        wait_options = memory.wait_options(timeout=1)
        self.gates = Gates(RolloutContext(topology, topology.members, credentials, wait_options, **context), probe)
        self.gates.migration = AsyncMock()
        self.gates.firewalls = AsyncMock()
        self.gates.network = AsyncMock()
        self.changed = []

    def operation(self, node, kind=StepKind.CONFIG, **fields):
        async def act(_):
            self.changed.append(node.name)

        return NodeOperation(node, kind, act, config=config(), **fields)

    async def is_stopped(self, error, node, kind=StepKind.CONFIG):
        """Return whether the error stopped the node before its change."""
        try:
            await self.gates.runner.begin(self.operation(node, kind))
        except error:
            assert self.changed == []
        return self.changed != [node.name]


@pytest.mark.parametrize(
    ("gate", "stack", "role", "applies"),
    [
        ("hardware.check", "lab", "workers", True),
        ("network.record", "lab", "workers", True),
        ("effects.reject_known_failure", "lab", "workers", True),
        ("firewalls.open_control_planes", "lab", "controlplanes", True),
        ("firewalls.open_control_planes", "lab", "workers", False),
        ("migration.wait_until_can_join", "kubeadm", "workers", True),
        ("migration.wait_until_can_join", "lab", "workers", False),
        ("migration.wait_for_vip_release", "kubeadm", "controlplanes", True),
        ("migration.wait_for_vip_release", "kubeadm", "workers", False),
        ("migration.wait_for_vip_release", "lab", "controlplanes", False),
    ],
)
async def test_failed_gate_stops_the_nodes_that_it_applies_to(empty_memory, probe, gate, stack, role, applies):
    topology = topology_of(stack)
    update = Update(empty_memory, probe, topology)
    attrgetter(gate)(update.gates).side_effect = GateError
    assert await update.is_stopped(GateError, getattr(topology, role)[0], StepKind.JOIN) is applies


async def test_change_fails_if_the_network_does_not_settle(empty_memory, probe):
    topology = topology_of("lab")
    update = Update(empty_memory, probe, topology)
    update.gates.network.settle.side_effect = GateError
    with pytest.raises(GateError):
        await update.gates.runner.run(update.operation(topology.workers[0]))


@pytest.mark.parametrize(("held", "waits"), [(CONTROL_PLANES[1], True), (WORKERS[0], False)])
async def test_joining_control_plane_waits_for_a_held_member_that_is_down(empty_memory, probe, held, waits):
    topology = topology_of("lab")
    update = Update(empty_memory, probe, topology, held=frozenset([held]))
    empty_memory[CONTROL_PLANES[1]].power_off()
    assert await update.is_stopped(NotReady, topology.controlplanes[0], StepKind.JOIN) is waits


@pytest.mark.parametrize(("stack", "is_rejected"), [("lab", True), ("kubeadm", False)])
async def test_config_may_revert_a_kubernetes_upgrade_only_in_a_migration(empty_memory, probe, stack, is_rejected):
    node = topology_of(stack).workers[0]
    update = Update(empty_memory, probe, topology_of(stack), state=state_with(node, config()))
    empty_memory[node.name].config = config("v1.36.0")
    assert await update.is_stopped(pulumi.RunError, node) is is_rejected


@pytest.mark.parametrize(("mode", "is_edit"), [("staged", False), ("auto", True)])
async def test_other_active_config_is_a_manual_edit_unless_ours_is_staged(
    empty_memory, probe, monkeypatch, mode, is_edit
):
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    node = topology_of("lab").workers[0]
    update = Update(empty_memory, probe, topology_of("lab"), state=state_with(node, config(), mode))
    empty_memory[node.name].config = config(sysctls={"vm.swappiness": "1"})
    empty_memory[node.name].staged_config = config()
    await update.gates.runner.begin(update.operation(node))
    assert bool(warnings) is is_edit


@pytest.mark.parametrize(("stack", "counts"), [("lab", True), ("kubeadm", False)])
async def test_node_that_has_yet_to_join_is_unhealthy_except_in_a_migration(empty_memory, probe, stack, counts):
    joined, new, *_ = topology_of(stack).controlplanes
    probe.unhealthy = {joined.name, new.name}
    survey = Update(empty_memory, probe, topology_of(stack), state=state_with(joined, config())).gates.survey
    assert await survey.is_unhealthy(joined)
    assert await survey.is_unhealthy(new) is counts


@pytest.mark.parametrize("is_preview", [False, True])
async def test_first_node_is_marked_for_its_soak_except_in_a_preview(empty_memory, probe, monkeypatch, is_preview):
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: is_preview)
    topology = lab_topology(rollout={"soak": 1})
    update = Update(empty_memory, probe, topology)
    await update.gates.runner.begin(update.operation(topology.workers[0], change=NodeChange("config")))
    assert (SOAK in empty_memory.kubernetes.annotations(WORKERS[0])) is not is_preview


@pytest.mark.parametrize("has_config", [True, False])
@pytest.mark.parametrize("gate", ["probe.lease_gate.wait_for_unverified", "probe.lease_gate.record", "effects.record"])
async def test_failed_gate_stops_a_change_with_or_without_a_config(empty_memory, probe, gate, has_config):
    node = topology_of("lab").workers[0]
    update = Update(empty_memory, probe, topology_of("lab"))
    attrgetter(gate)(update.gates).side_effect = GateError
    operation = update.operation(node) if has_config else replace(update.operation(node, None), config="")
    with pytest.raises(GateError):
        await update.gates.runner.begin(operation)
    assert update.changed == []
    probe.lease_gate.abandon.assert_awaited_once_with(node)


@pytest.mark.parametrize("gate", ["probe.lease_gate.wait", "probe.wait_until_ready", "effects.wait"])
async def test_failed_gate_after_a_change_stops_the_next_node(empty_memory, probe, gate):
    first, second = topology_of("lab").workers
    probe.wait_until_ready = AsyncMock()
    update = Update(empty_memory, probe, topology_of("lab"))
    attrgetter(gate)(update.gates).side_effect = GateError
    with pytest.raises(GateError):
        await update.gates.runner.run(update.operation(first, prior=PriorState(was_ready=True)))
    with pytest.raises(RolloutStopped):
        await update.gates.runner.begin(update.operation(second))
    assert update.changed == [first.name]
