"""What would stop the drain of a later node stops an update, or `reboot`, before the first node."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout import time_limit
from talos_stacks.components.rollout.address_moves import AddressMoves
from talos_stacks.components.rollout.dependencies import NodeOrder

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.components.rollout.memory_updates import NODES, Commit, Stack
from tests.components.rollout.workload_updates import reboot
from tests.lifecycle.node.outages import NEW_VERSION
from tests.memory_cluster.errors import HttpError
from tests.memory_cluster.operators import run_vm

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _without_skip(monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)


@pytest.fixture
def plan(stack, monkeypatch, tmp_path_factory):
    """Returns the plan of a commit. The machines in memory lack what the hardware and effect gates inspect."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path_factory.mktemp("locks")))
    for gate in ("gates.HardwareGate", "gates.EffectGate"):
        monkeypatch.setattr(f"talos_stacks.components.rollout.{gate}", lambda *_: AsyncMock())
    monkeypatch.setattr(time_limit, "at_end_of_run", lambda _: None)
    return lambda **fields: Commit(nodes=NODES, **fields).plan(tmp_path_factory.mktemp("patches"))


@pytest.mark.parametrize(
    "change",
    [
        {"site": "south"},
        {"talos": "v1.13.9"},
        {"kubernetes": "v1.36.3", "site": "south"},
        {"retiring": ("w2", "w3")},
    ],
    ids=["config", "upgrade", "after kubernetes", "retirement"],
)
async def test_update_and_its_repetition_change_no_node_until_the_pod_is_gone(stack, plan, change):
    memory, deployed, desired = stack.memory, Stack(stack.memory, plan()), plan(**change)
    memory.max_calls = 20_000
    memory.kubernetes.add_pod("debug", "w3", owner="")
    for _ in range(2):
        outcome = await deployed.up(desired)
        assert not outcome.is_success and "no node was drained" in outcome.summary
        assert memory.changes == []
    del memory.kubernetes.pods["debug"]
    assert (await deployed.up(desired)).is_success


async def test_error_names_the_pods_and_vms_of_all_drained_nodes(stack):
    memory = stack.deploy(workers=2)
    memory.kubernetes.add_pod("debug", "w1", owner="")
    run_vm(memory, "w2", {"runStrategy": "RerunOnFailure"})
    stack.start_update(version=NEW_VERSION)
    with pytest.raises(pulumi.RunError, match=r"w1: pods .*: default/debug\n  w2: KubeVirt VMs .*: default/vm\n"):
        await stack.upgrade("cp1")
    assert memory.changes == []


async def test_machine_that_the_platform_will_resize_is_checked_before_the_first(stack):
    memory = stack.deploy(workers=2)
    memory.kubernetes.add_pod("debug", "w2", owner="")
    stack.start_update(find_resized=AsyncMock(return_value=["w1", "w2"]))
    with pytest.raises(pulumi.RunError, match="w2: pods that no controller recreates"):
        await stack.change_machine("w1")
    assert memory.changes == []


async def test_replacement_does_not_begin_before_the_check(stack):
    memory = stack.deploy(workers=2)
    memory.kubernetes.add_pod("debug", "w2", owner="")
    stack.start_update(NEEDS_REBOOT)
    order = NodeOrder(SimpleNamespace(topology=stack.topology), stack.rollout, stack.state, replaced=["w1"])
    with pytest.raises(pulumi.RunError, match="w2: pods that no controller recreates"):
        await order.begin_replacement(stack.topology.node("w1"))


async def test_no_node_moves_while_a_later_one_cannot_be_drained(stack):
    memory = stack.deploy(workers=2)
    memory.kubernetes.add_pod("debug", "w2", owner="")
    stack.node_settings = {"w1": {"address": "192.0.2.51"}, "w2": {"address": "192.0.2.52"}}
    stack.start_update()
    configs = {name: machine.config for name, machine in memory.machines.items()}
    moves = AddressMoves(stack.topology, stack.state, configs, memory.credentials)
    with pytest.raises(OperationError, match="w2: pods that no controller recreates"):
        await moves.run(pending_moves(stack.topology, stack.state))
    assert memory.changes == []


@pytest.mark.parametrize("reason", ["not drained", "excluded", "skipped", "partial"])
async def test_pod_that_stops_no_drain_does_not_stop_the_update(stack, monkeypatch, reason):
    memory = stack.deploy(workers=2)
    memory.kubernetes.add_pod("debug", "w2", owner="")
    monkeypatch.setenv(SKIP, "1" if reason == "skipped" else "")
    monkeypatch.setattr("talos_stacks.components.rollout.preparation.is_partial_update", lambda _: reason == "partial")
    resized = ["w1"] if reason == "not drained" else ["w1", "w2"]
    rollout = {"workloadCheck": {"excludeNamespaces": ["default"]}} if reason == "excluded" else {}
    stack.start_update(rollout=rollout, find_resized=AsyncMock(return_value=resized))
    await stack.change_machine("w1")
    assert memory["w1"].boots == 2


@pytest.mark.parametrize("damage", ["not ready", "unhealthy", "missing control plane"])
async def test_update_that_may_be_a_repair_only_warns(stack, damage):
    memory = stack.deploy(control_planes=3, workers=2)
    memory.kubernetes.add_pod("debug", "w2", owner="")
    memory.kubernetes.set_ready("w1", damage != "not ready")
    memory["w1"].unmet = ("services",) if damage == "unhealthy" else ()
    if damage == "missing control plane":
        stack.forget("cp3")
        del memory.kubernetes.nodes["cp3"]
    stack.start_update(NEEDS_REBOOT)
    await stack.rollout.check_drains()
    assert stack.has_warned("w2: pods that no controller recreates: default/debug")


async def test_check_that_could_not_run_warns_and_leaves_the_pod_to_its_drain(stack):
    memory = stack.deploy(workers=1)
    memory.kubernetes.add_pod("debug", "w1", owner="")
    memory.fail("list pods", HttpError(503), times=1)
    stack.start_update(version=NEW_VERSION)
    await stack.rollout.check_drains()
    assert stack.has_warned("checked only before its own drain")
    with pytest.raises(OperationError, match=r"w1 .*: was not drained"):
        await stack.upgrade("w1")


async def test_reboot_of_several_nodes_does_not_begin(stack):
    memory = stack.deploy(workers=2)
    run_vm(memory, "w2", {"runStrategy": "Manual"})
    stack.start_update()
    with pytest.raises(OperationError, match="w2: KubeVirt VMs"):
        await reboot(stack, "w1", "w2")
    assert memory.changes == []
    await reboot(stack, "w1")
    assert memory["w1"].boots == 2


@pytest.mark.parametrize("budget", [{"maxUnavailable": 1}, {"minAvailable": 1}])
async def test_budget_of_a_broken_application_does_not_stop_an_upgrade(stack, budget):
    memory = stack.deploy(workers=1)
    memory.workloads.crashes = lambda *_: True
    memory.workloads.budgets.add(memory.workloads.add("broken", one_per_node=False), **budget)
    stack.start_update(version=NEW_VERSION)
    for name in ("cp1", "w1"):
        await stack.upgrade(name)
    assert memory["w1"].version == NEW_VERSION
