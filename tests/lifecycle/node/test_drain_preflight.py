"""When a pod that would not come back stops a rollout before its first drain, and when the rollout may be a repair."""

import pytest

from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.drain_preflight import WILL_STOP, require_drainable
from talos_stacks.lifecycle.workload.spec import SKIP, WorkloadCheck


@pytest.fixture(autouse=True)
def _bare_pod(memory, monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)
    memory.kubernetes.add_pod("debug", "w2", owner="")


async def check(memory, *names, **options):
    drained, servers = [memory[name].ref for name in names], memory.control_planes
    await require_drainable(WorkloadCheck(), drained, servers, memory.credentials, memory.report, **options)


@pytest.mark.parametrize("name", ["w1", "w2"])
async def test_silent_talos_api_of_a_ready_node_is_no_sign_of_a_repair(memory, name):
    memory[name].is_reachable = False
    with pytest.raises(OperationError, match=r"(?s)no node was drained.*w2: .*default/debug"):
        await check(memory, "w1", "w2")


@pytest.mark.parametrize("damage", ["no Node", "booting"])
async def test_pod_is_only_a_warning_if_another_drained_node_needs_a_repair(memory, damage):
    if damage == "no Node":
        del memory.kubernetes.nodes["w1"]
    else:
        memory["w1"].stage = Stage.BOOTING
    await check(memory, "w1", "w2")
    (warning,) = memory.warnings
    assert WILL_STOP in warning and "default/debug" in warning


async def test_pod_does_not_stop_the_repair_of_a_node_that_needs_no_drain(memory):
    with pytest.raises(OperationError, match="no node was drained"):
        await check(memory, "w2", changing=[memory["w1"].ref])
    memory["w1"].unmet = ("services",)
    await check(memory, "w2", changing=[memory["w1"].ref])
    (warning,) = memory.warnings
    assert WILL_STOP in warning


async def test_pod_does_not_stop_the_repair_of_its_own_node(memory):
    memory["w2"].unmet = ("services",)
    await check(memory, "w1", "w2")
    assert memory.warnings == []


async def test_rollout_without_a_drain_needs_no_kubernetes(memory):
    await check(memory)
    assert memory.calls == []
