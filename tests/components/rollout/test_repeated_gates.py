"""Pulumi records a change whose gate has failed. The same update then has no step for it, and must still fail."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock, patch

import pulumi
import pytest
from talos_stacks.components.update import unfinished_update
from talos_stacks.components.update.unfinished_update import StoredUpdate

from talos_stacks.clients.talos import NotReady
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd_alarms
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.inspection.effects import Inspection
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.lifecycle.node.annotations import (
    ANNOTATION,
    CORDON,
    SOAK,
    UNVERIFIED,
    Marker,
    Phase,
    command_annotation,
)
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.rollout import effects
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.updates.update_record import UpdateRecord
from talos_stacks.state import StateIndex
from talos_stacks.state.update_records import FINISHED, TARGETS, BegunUpdate, Targets
from tests.components.rollout.memory_program import run_program
from tests.components.rollout.memory_stack import HEALTH_CHECKS, NEEDS_REBOOT
from tests.lifecycle.node.outages import run
from tests.lifecycle.workload.workloads import add_shop, damage
from tests.memory_cluster.errors import HttpError
from tests.memory_cluster.storage import Ceph
from tests.state.replacement import entry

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


async def repeat(stack, delete=None, **settings):
    """Run an update without steps, and keep in the state whether it has finished."""
    stack.start_update(**settings)
    state, stored = stack.state, {}
    stack.rollout.registry.configs.clear()
    for node in stack.topology.without_held_nodes().nodes:
        stack.rollout.registry.configs[node.name] = pulumi.Output.from_input(state.nodes[node.name].text)

    async def store(_, outputs):
        stored.update(outputs | {TARGETS: await outputs[TARGETS].future()})

    async def finish(*args, **kwargs):
        stored[FINISHED] = await real_finish(*args, **kwargs)

    real_finish = StoredUpdate.finish
    try:
        with patch.object(unfinished_update, "store_outputs", store), patch.object(StoredUpdate, "finish", finish):
            await run_program(stack.rollout, stack.topology, state, stack.memory.credentials, AsyncMock(), delete)
    finally:
        secrets = entry(tokens.CLUSTER, tokens.MACHINE_SECRETS, outputs=stored)
        stack.state = replace(state, begun=BegunUpdate.of(StateIndex([entry(tokens.CLUSTER, outputs=stored), secrets])))


def add_failed_join(stack, name="w1"):
    """Leave a new node whose kubelet has never started. Return its repair."""
    memory = stack.memory
    stack.state = replace(stack.state, begun=BegunUpdate({name: Targets()}, is_unfinished=True))
    node, start_kubelet = memory.kubernetes.nodes.pop(name), crash_kubelet(memory, name)
    return lambda: (start_kubelet(), memory.kubernetes.nodes.update({name: node}))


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
        with pytest.raises(pulumi.RunError, match="w1: it has not passed its health gate"):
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
    with pytest.raises(pulumi.RunError, match="w1: it has not passed its health gate"):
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
    with pytest.raises(pulumi.RunError, match="Ceph"):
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
        with pytest.raises(pulumi.RunError, match="kubelet"):
            await repeat(stack)
    repair()
    await repeat(stack)


async def test_repetition_fails_while_the_only_api_server_is_not_ready(stack):
    memory = stack.deploy()
    targets = {"cp1": Targets([stack.state.nodes["cp1"].text])}
    stack.state = replace(stack.state, begun=BegunUpdate(targets, is_unfinished=True))
    memory["cp1"].is_api_ready = False
    with pytest.raises(pulumi.RunError, match="cp1: it has not passed its health gate"):
        await repeat(stack)


@pytest.mark.parametrize("record", ["first config", "later config", CORDON, UNVERIFIED])
async def test_node_that_is_off_keeps_its_entry(stack, record):
    memory = stack.deploy(workers=2)
    targets = {"first config": Targets(), "later config": Targets([stack.state.nodes["w1"].text])}
    if record in targets:
        stack.state = replace(stack.state, begun=BegunUpdate({"w1": targets[record]}, is_unfinished=True))
    elif record == CORDON:
        memory.kubernetes.cordon("w1", CORDON)
    else:
        memory.kubernetes.annotations("w1")[record] = "true"
    stack.node_settings["w2"] = {"retire": True}  # Nothing waits long, or stops early, in this repair.
    memory["w2"].power_off()
    memory["w1"].power_off()
    for _ in range(2):
        with pytest.raises(pulumi.RunError, match=r"(?m)^w1: "):
            await repeat(stack)
    memory["w1"].boot()
    await asyncio.sleep(120)
    await repeat(stack)


async def test_unhealthy_node_that_the_failed_update_never_changed_blocks_no_revert(stack):
    crash_kubelet(stack.deploy())
    stack.state = replace(stack.state, begun=BegunUpdate({"w1": Targets(["never applied"])}, is_unfinished=True))
    await repeat(stack)
    assert not stack.state.begun.is_unfinished


async def test_entry_of_a_held_node_fails_no_update_until_the_hold_ends(broken):
    broken.node_settings["w1"] = {"hold": True}
    await repeat(broken)
    broken.node_settings["w1"] = {}
    with pytest.raises(pulumi.RunError, match="w1: it has not passed"):
        await repeat(broken)


async def test_hold_does_not_end_the_entry_of_a_new_node(stack):
    stack.deploy(workers=2)
    add_failed_join(stack)
    stack.node_settings["w1"] = {"hold": True}
    await repeat(stack)
    await repeat(stack)
    stack.node_settings["w1"] = {}
    with pytest.raises(pulumi.RunError, match="w1: it has not passed"):
        await repeat(stack)


@pytest.mark.parametrize(
    ("dead", "may_retire"), [(["w2", "w3"], True), (["w2"], False), (["w3"], False), ([], False)], ids=str
)
async def test_only_dead_nodes_retire_while_another_is_broken_and_the_update_fails(stack, dead, may_retire):
    memory, delete = stack.deploy(workers=3), AsyncMock()
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    crash_kubelet(memory)
    stack.node_settings |= {"w2": {"retire": True}, "w3": {"retire": True}}
    for name in dead:
        memory[name].power_off()
    with pytest.raises(pulumi.RunError, match="w1: it has not passed"):
        await repeat(stack, delete)
    assert delete.called is may_retire and is_unverified(memory)


async def test_broken_node_can_retire(broken):
    broken.node_settings["w1"] = {"retire": True}
    await repeat(broken, delete := AsyncMock())
    delete.assert_awaited_once()


@pytest.fixture(params=["dead node retires", "etcd alarm", "target"])
def begin_repair(request, stack):
    """Make the next updates wait for no other node. The function returns how to end that."""

    def begin():
        if request.param == "etcd alarm":
            own.setattr(etcd_alarms, "active_alarms", AsyncMock(return_value=[Mock(kind="NOSPACE")]))
        elif request.param == "target":
            own.setenv("PULUMI_OPTION_TARGET", "**dns")
        else:
            stack.node_settings["w2"] = {"retire": True}
            stack.memory["w2"].power_off()
        return end

    def end():
        own.undo()
        if stack.node_settings.pop("w2", None):
            stack.memory["w2"].boot()

    with pytest.MonkeyPatch.context() as own:  # The `monkeypatch` fixture holds the network in memory.
        yield begin


async def test_repair_does_its_work_and_fails_for_a_broken_node(broken, begin_repair):
    begin_repair()
    with pytest.raises(pulumi.RunError, match="w1: it has not passed"):
        await repeat(broken, delete := AsyncMock())
    assert delete.called and broken.memory.clock.now < 60
    broken.memory["w1"].services.clear()
    await repeat(broken)
    assert not is_unverified(broken.memory)


async def test_new_node_without_a_node_fails_every_update_until_it_is_healthy(stack, begin_repair):
    stack.deploy(workers=2)
    repair_node, end_repair = add_failed_join(stack), begin_repair()
    for is_repair in (True, True, False, False):
        if not is_repair:
            end_repair()
        with pytest.raises(pulumi.RunError, match=r"w1: it has not passed.*`retire: true`") as failure:
            await repeat(stack, delete := AsyncMock())
        assert delete.called is is_repair and "revert" not in str(failure.value)
    repair_node()
    await repeat(stack)
    assert stack.state.begun == BegunUpdate()


async def test_partial_update_fails_for_a_node_that_has_failed_the_first_update(stack, monkeypatch):
    crash_kubelet(stack.deploy())
    stack.state = replace(stack.state, kubeconfig=None)
    monkeypatch.setenv("PULUMI_OPTION_TARGET", "**dns")
    with pytest.raises(pulumi.RunError, match="w1: it has not passed"):
        await repeat(stack)


async def test_running_kubelet_without_a_node_has_not_passed(stack):
    memory = stack.deploy()
    targets = {"w1": Targets([stack.state.nodes["w1"].text])}
    stack.state = replace(stack.state, begun=BegunUpdate(targets, is_unfinished=True))
    del memory.kubernetes.nodes["w1"]
    with pytest.raises(pulumi.RunError, match="does not hear from its kubelet"):
        await repeat(stack)


def test_entry_of_a_new_node_outlasts_a_correction_that_never_reaches_it(stack):
    stack.deploy()
    stack.start_update()
    add_failed_join(stack)
    begun = UpdateRecord(stack.state, stack.topology, {"w1": "corrected"}).begin()
    assert replace(stack.state, begun=begun).changed.names == {"w1"}


def test_replaced_node_is_on_record_like_a_new_one(stack):
    stack.deploy()
    stack.start_update()
    begun = UpdateRecord(stack.state, stack.topology, stack.state.configurations).begin(rejoining=["w1"])
    assert replace(stack.state, begun=begun).changed.new == {"w1"}


@pytest.mark.parametrize(
    "annotations",
    [{ANNOTATION: Marker(Phase.INSTALLED, "boot", "image").text}, command_annotation(None, [{"serial": "DATA"}])],
    ids=["upgrade", "wipe"],
)
async def test_work_that_the_update_cannot_finish_fails_it(stack, annotations):
    stack.deploy().kubernetes.annotations("w1").update(annotations)
    with pytest.raises(pulumi.RunError, match=r"(?m)^w1: .*`talos-stacks (up|wipe)`"):
        await repeat(stack)
    assert stack.state.begun.is_unfinished is (ANNOTATION in annotations)  # Then `up` refreshes the Release.


async def test_last_look_follows_the_deletions(stack):
    memory = stack.deploy(workers=2)
    add_shop(memory)
    with pytest.raises(pulumi.RunError, match=r"w1: .*shop.* had not come back"):
        await repeat(stack, lambda: damage(memory))


async def test_list_that_cannot_be_read_fails_the_update_after_its_work(stack):
    stack.deploy().fail("list nodes", HttpError(403))
    with pytest.raises(pulumi.RunError, match="cannot check the nodes for unfinished work"):
        await repeat(stack, delete := AsyncMock())
    delete.assert_awaited_once()


async def test_node_of_a_cluster_without_a_cni_need_not_be_ready(stack):
    memory = stack.deploy()
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    for name, machine in memory.machines.items():
        machine.unmet = ("nodeReady",)
        memory.kubernetes.set_ready(name, False)
    stack.start_update()
    network = stack.topology.network.model_copy(update={"cni": "none"})
    stack.topology = stack.topology.model_copy(update={"network": network})
    await outcome_check(stack).repeat_gates()
    assert not is_unverified(memory)


async def test_repetition_repeats_the_soak_of_the_last_node(stack):
    memory = stack.deploy()
    memory.kubernetes.annotations("w1")[SOAK] = "true"
    memory.clock.later(20, memory["w1"].boot)
    with pytest.raises(pulumi.RunError, match="failed its soak"):
        await repeat(stack, rollout={"soak": 30})
    await repeat(stack, rollout={"soak": 30})
    assert SOAK not in memory.kubernetes.annotations("w1")


async def test_repetition_fails_while_the_config_has_not_taken_effect(stack, monkeypatch):
    memory = stack.deploy()
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    inspect = AsyncMock(return_value=Inspection({"volumes": [Fault("volume u-local", "it has failed", "")]}, {}))
    monkeypatch.setattr(effects, "inspect_node", inspect)
    with pytest.raises(pulumi.RunError, match="take effect"):
        await repeat(stack)
    inspect.return_value = Inspection({}, {})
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
    await OutcomeCheck(topology, memory.credentials, wait_options(stack)).repeat_gates(is_partial=True)
    assert is_unverified(memory) and memory.clock.now < 60


async def test_node_that_was_reset_is_named_with_its_repair(stack):
    memory = stack.deploy(workers=2)
    stack.start_update()
    await run(memory, "removal", "w1")
    check = OutcomeCheck(stack.topology, memory.credentials, wait_options(stack))
    (problem,) = [problem for problem in await check.describe_unverified() if problem.startswith("w1")]
    assert "is in maintenance mode" in problem and "=w1 talos-stacks up --refresh" in problem
