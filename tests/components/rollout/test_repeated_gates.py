"""Pulumi records a change whose gate has failed. The same update then has no step for it, and must still fail."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.deployed.update_record import UpdateRecord
from talos_stacks.health import etcd_alarms
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import SOAK, UNVERIFIED
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.open_records import read_open_records
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.outcome import NodesInState, OutcomeCheck
from talos_stacks.lifecycle.rollout.repeated_gates import RepeatedGates
from talos_stacks.lifecycle.rollout.steps import StepKind
from talos_stacks.pulumi_state.begun_update import BegunUpdate, Targets
from tests.components.rollout.memory_stack import HEALTH_CHECKS, NEEDS_REBOOT
from tests.memory_cluster.storage import Ceph

CRASHED = ("Waiting", None, "exit code 1")


def crash_kubelet(memory, name="w1"):
    memory[name].services["kubelet"] = CRASHED
    return memory[name].services.clear


def lose_readiness(memory):
    memory["w1"].unmet = ("nodeReady",)
    return lambda: setattr(memory["w1"], "unmet", ())


def wait_options(stack):
    return WaitOptions(timeout=5, report=stack.memory.report)


def outcome_check(stack):
    return OutcomeCheck(stack.topology, stack.memory.credentials, wait_options(stack))


async def repeat(stack, **settings):
    """Run an update without steps, and keep in the state whether it has finished."""
    stack.start_update(**settings)
    configs = {node.name: stack.state.nodes[node.name].text for node in stack.topology.nodes if not node.hold}
    record = UpdateRecord(stack.state, stack.topology, configs)
    stack.state = replace(stack.state, begun=record.begin())
    await record.finish(stack.memory.credentials, wait_options(stack), AsyncMock())
    stack.state = replace(stack.state, begun=BegunUpdate())


def is_unverified(memory, name="w1"):
    return UNVERIFIED in memory.kubernetes.annotations(name)


@pytest.fixture
def broken(stack):
    """A change has crashed the kubelet of w1."""
    memory = stack.deploy(workers=2)
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    crash_kubelet(memory)
    return stack


@pytest.mark.parametrize("fault", [crash_kubelet, lose_readiness])
async def test_repetition_fails_until_the_node_passes_its_health_gate(stack, fault):
    memory, repairs = stack.deploy(), []
    memory.after("Reboot w1", lambda: memory.clock.later(0.5, lambda: repairs.append(fault(memory))))
    stack.start_update(NEEDS_REBOOT)
    with pytest.raises(NotReady):
        await stack.apply_config("w1")
    for _ in range(2):
        with pytest.raises(OperationError, match="w1 has not passed its health gate"):
            await repeat(stack)
    repairs[0]()
    await repeat(stack)
    assert not is_unverified(memory)


async def test_new_node_must_become_ready_if_the_cluster_has_a_cni(stack):
    memory = stack.deploy()
    lose_readiness(memory)
    stack.start_update()
    join = NodeOperation(stack.topology.node("w1"), StepKind.JOIN)
    with pytest.raises(NotReady, match="nodeReady"):
        await stack.rollout._gates.runner.run(join)
    with pytest.raises(OperationError, match="w1 has not passed its health gate"):
        await repeat(stack)

    for machine in memory.control_planes:
        memory[machine.name].unmet = ("nodeReady",)
        memory.kubernetes.set_ready(machine.name, False)
    stack.start_update()
    await stack.rollout._gates.runner.run(join)


async def test_kubelet_that_misses_one_probe_keeps_its_lease_check(stack):
    memory = stack.deploy()
    memory["w1"].services["kubelet"] = ("Running", False, "context deadline exceeded")
    gate = LeaseGate(memory.control_planes, memory.credentials, wait_options(stack))
    await gate.record(memory["w1"].ref)
    assert gate.is_required(memory["w1"].ref)


async def test_repetition_fails_while_a_health_check_does(stack):
    memory = stack.deploy()
    memory.after("Reboot w1", Ceph(memory).degrade)
    stack.start_update(NEEDS_REBOOT, rollout=HEALTH_CHECKS)
    with pytest.raises((NotReady, OperationError)):
        await stack.apply_config("w1")
    memory.kubernetes.add_pod("osd", "w1")
    with pytest.raises(OperationError, match="Ceph"):
        await repeat(stack, rollout=HEALTH_CHECKS)
    assert is_unverified(memory)


async def test_change_that_repairs_a_node_removes_the_record_of_the_earlier_one(broken):
    memory = broken.memory
    memory.after("ApplyConfiguration w1", memory["w1"].services.clear)
    broken.start_update("machine: {sysctls: {a: b}}")
    await broken.apply_config("w1")
    assert not is_unverified(memory)


@pytest.mark.parametrize("is_new", [False, True], ids=["unhealthy before", "new"])
async def test_state_names_the_changed_node_that_has_no_record(stack, is_new):
    memory = stack.deploy()
    stack.start_update()
    config = stack.state.nodes["w1"].text
    before = {name: applied for name, applied in stack.state.nodes.items() if name != "w1"}
    if not is_new:
        before["w1"] = replace(stack.state.nodes["w1"], text=f"{config}\n")
    begun = UpdateRecord(replace(stack.state, nodes=before), stack.topology, {"w1": config}).begin()
    stack.state = replace(stack.state, begun=begun)
    repair = crash_kubelet(memory)
    for _ in range(3):
        with pytest.raises(OperationError, match="kubelet"):
            await repeat(stack)
    repair()
    await repeat(stack)


async def test_repetition_fails_while_the_only_api_server_is_not_ready(stack):
    memory = stack.deploy()
    targets = {"cp1": Targets([stack.state.nodes["cp1"].text])}
    stack.state = replace(stack.state, begun=BegunUpdate(targets, is_unfinished=True))
    memory["cp1"].is_api_ready = False
    with pytest.raises(OperationError, match="cp1 has not passed its health gate"):
        await repeat(stack)


@pytest.mark.parametrize(("control_planes", "name", "can_hold"), [(1, "cp1", False), (1, "w1", True), (3, "cp1", True)])
async def test_hold_is_no_way_out_for_the_only_control_plane(stack, control_planes, name, can_hold):
    memory = stack.deploy(control_planes=control_planes)
    targets = {name: Targets([stack.state.nodes[name].text])}
    stack.state = replace(stack.state, begun=BegunUpdate(targets, is_unfinished=True))
    crash_kubelet(memory, name)
    with pytest.raises(OperationError, match=f"{name} has not passed its health gate") as failure:
        await repeat(stack)
    assert ("hold: true" in str(failure.value)) is can_hold


async def test_repetition_fails_for_a_new_node_that_fell_silent(stack):
    stack.deploy()["w1"].power_off()
    stack.state = replace(stack.state, begun=BegunUpdate({"w1": Targets()}, is_unfinished=True))
    with pytest.raises(OperationError, match="w1 has not returned"):
        await repeat(stack)


async def test_unhealthy_node_that_the_failed_update_never_changed_blocks_no_revert(stack):
    crash_kubelet(stack.deploy())
    stack.state = replace(stack.state, begun=BegunUpdate({"w1": Targets(["never applied"])}, is_unfinished=True))
    await repeat(stack)
    assert not stack.state.begun.is_unfinished


async def test_held_node_is_only_named(broken):
    broken.node_settings["w1"] = {"hold": True}
    await repeat(broken)
    (problem,) = await outcome_check(broken).describe_open_records(())
    assert problem.startswith("w1: it has not passed its health gate")


@pytest.mark.parametrize("is_dead", [True, False])
async def test_only_a_dead_node_retires_while_another_is_broken(broken, is_dead):
    broken.node_settings["w2"] = {"retire": True}
    if not is_dead:
        with pytest.raises(OperationError, match="w1 has not passed"):
            await repeat(broken)
        return
    broken.memory["w2"].power_off()
    await repeat(broken)
    assert is_unverified(broken.memory)


async def test_update_that_only_retires_a_dead_node_names_the_broken_one_without_a_record(stack):
    memory = stack.deploy(workers=2)
    stack.state = replace(stack.state, begun=BegunUpdate({"w1": Targets()}, is_unfinished=True))
    crash_kubelet(memory)
    stack.node_settings["w2"] = {"retire": True}
    memory["w2"].power_off()
    await repeat(stack)
    assert any("not verified: w1 has not passed its health gate" in warning for warning in memory.warnings)


async def test_etcd_alarm_does_not_fail_the_update_that_may_repair_it(broken, monkeypatch):
    monkeypatch.setattr(etcd_alarms, "active_alarms", AsyncMock(return_value=[Mock(kind="NOSPACE")]))
    await repeat(broken)
    assert is_unverified(broken.memory)


async def test_update_that_stores_no_beginning_repeats_the_gates_too(broken):
    broken.start_update()
    with pytest.raises(OperationError, match="w1 has not passed"):
        await outcome_check(broken).repeat_gates(NodesInState())


async def test_partial_update_waits_for_no_other_node_and_removes_only_what_passes(broken):
    memory = broken.memory
    memory.kubernetes.annotations("w2")[UNVERIFIED] = "true"
    broken.start_update()
    await outcome_check(broken).clear_passing()
    assert is_unverified(memory) and not is_unverified(memory, "w2")


async def test_node_of_a_cluster_without_a_cni_need_not_be_ready(stack):
    memory = stack.deploy()
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    for name, machine in memory.machines.items():
        machine.unmet = ("nodeReady",)
        memory.kubernetes.set_ready(name, False)
    stack.start_update()
    network = stack.topology.network.model_copy(update={"cni": "none"})
    stack.topology = stack.topology.model_copy(update={"network": network})
    await outcome_check(stack).repeat_gates(NodesInState())
    assert not is_unverified(memory)


async def test_repetition_repeats_the_soak_of_the_last_node(stack):
    memory = stack.deploy()
    memory.kubernetes.annotations("w1")[SOAK] = "true"
    memory.clock.later(20, memory["w1"].boot)
    with pytest.raises(OperationError, match="failed its soak"):
        await repeat(stack, rollout={"soak": 30})
    await repeat(stack, rollout={"soak": 30})
    assert SOAK not in memory.kubernetes.annotations("w1")


async def test_repetition_fails_while_the_config_has_not_taken_effect(stack):
    memory = stack.deploy()
    stack.start_update("machine: {nodeLabels: {example.net/pool: web}}")  # No kubelet in memory sets a label.
    with pytest.raises(NotReady, match="take effect"):
        await stack.apply_config("w1")
    with pytest.raises(OperationError, match="take effect"):
        await repeat(stack)
    memory.workloads.label("w1", **{"example.net/pool": "web"})
    await repeat(stack)
    assert not is_unverified(memory)


async def test_new_node_that_fails_its_gate_gets_a_record(stack):
    memory = stack.deploy()
    stack.forget("w1")
    stack.start_update()
    gates = stack.rollout.configuration_gates(None)
    config = await stack.rollout.registry.configs["w1"].future()
    args = SimpleNamespace(name="w1", new_inputs={"machineConfigurationInput": config})
    await gates.before_create[-1](args)
    crash_kubelet(memory)
    memory.kubernetes.annotations("w1").pop(UNVERIFIED, None)  # A machine in maintenance mode has no Node to annotate.
    with pytest.raises(NotReady):
        await gates.after_create[-1](args)
    assert is_unverified(memory)


async def test_brief_check_does_not_wait_for_the_storage_to_recover(stack):
    memory = stack.deploy()
    Ceph(memory).degrade()
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    stack.start_update()
    rollout = stack.topology.rollout.model_copy(update={"health_check_timeout": 600})
    topology = stack.topology.model_copy(update={"rollout": rollout})
    records = await read_open_records(topology.nodes, topology.controlplanes, memory.credentials)
    await RepeatedGates(topology, memory.credentials, wait_options(stack)).check_briefly(topology.nodes, (), records)
    assert is_unverified(memory) and memory.clock.now < 60
