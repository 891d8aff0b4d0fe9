"""What a drain takes as evidence that the replacement of a workload's last ready pod can run, or cannot."""

from contextlib import nullcontext

import pytest

from talos_stacks.clients.kubernetes import DrainError, drain
from talos_stacks.clients.kubernetes.drain import DrainGuard, NoNodeError
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.placement import PlacementChange
from talos_stacks.lifecycle.node.kubernetes_node import any_api

SHOP = Reference("Deployment", "default", "shop", "apps")


def add_on_w1(memory, replicas):
    memory.kubernetes.cordon("w2")
    shop = memory.workloads.add("shop", replicas=replicas, one_per_node=False)
    memory.kubernetes.uncordon("w2")
    return shop


async def drain_w1(memory, *, recorded):
    """``recorded`` is how many ready pods the workload had when the update began to check it."""
    memory.kubernetes.cordon("w1")
    guard = DrainGuard({SHOP: recorded}, ["w2"], PlacementChange(cordon="ours"))
    async with any_api(memory.control_planes, memory.credentials) as client:
        await drain(client, "w1", timeout=10, report=memory.report, guard=guard)


async def test_scheduler_judges_the_replacement_of_a_workload_that_has_grown(memory):
    shop = add_on_w1(memory, 2)
    memory.workloads.capacity = 0
    with pytest.raises(NoNodeError):
        await drain_w1(memory, recorded=1)
    assert memory.workloads.ready_on(shop) == ["w1"]


async def test_unready_pod_on_a_cordoned_node_is_no_sign_of_room(memory):
    memory.workloads.broken["w2"] = "no sandbox"
    shop = memory.workloads.add("shop")
    memory.kubernetes.cordon("w2")
    with pytest.raises(NoNodeError):
        await drain_w1(memory, recorded=1)
    assert memory.workloads.ready_on(shop) == ["w1"]


async def test_only_pod_of_a_workload_that_has_shrunk_is_evicted_if_a_node_takes_it(memory):
    shop = add_on_w1(memory, 1)
    await drain_w1(memory, recorded=2)
    assert memory.workloads.ready_on(shop) == ["w2"]


async def test_replacement_that_waits_for_a_volume_gets_the_whole_delay_and_does_not_stop_the_drain(memory):
    shop, evictions = add_on_w1(memory, 2), []
    memory.workloads.broken["w2"] = "no volume"
    event = {"reason": "FailedAttachVolume", "message": "Multi-Attach error"}
    memory.handlers["GET /api/v1/namespaces/default/events"] = lambda *_: {"items": [event]}
    memory.after("evict shop-*", lambda: evictions.append(memory.clock.now), times=2)
    await drain_w1(memory, recorded=2)
    assert memory.workloads.ready_on(shop) == []
    assert evictions[1] - evictions[0] == 1 + 10, "the delay starts with the first look after the other pod has gone"


@pytest.mark.parametrize("has_node", [False, True])
async def test_last_pod_whose_replacement_is_not_created_in_time_goes_only_if_a_node_takes_it(memory, has_node):
    shop = add_on_w1(memory, 2)
    memory.workloads.is_manager_running = False
    if not has_node:
        memory.kubernetes.cordon("w2")
    with nullcontext() if has_node else pytest.raises(NoNodeError, match="no other Node accepts that pod"):
        await drain_w1(memory, recorded=2)
    assert memory.workloads.ready_on(shop) == ([] if has_node else ["w1"])


async def test_nodes_are_not_listed_for_a_replacement_that_starts_in_time(memory):
    shop = add_on_w1(memory, 2)
    await drain_w1(memory, recorded=2)
    assert memory.workloads.ready_on(shop) == ["w2", "w2"]
    assert not memory.requests("list nodes")


async def test_repair_spares_the_last_pod_until_the_others_have_left_although_a_replacement_has_no_room(memory):
    shop = add_on_w1(memory, 3)
    memory.workloads.capacity = 0
    _, memory.kubernetes.protected, last = ({pod["metadata"]["name"]} for pod in memory.workloads.pods_of(shop))
    memory.kubernetes.cordon("w1")
    async with any_api(memory.control_planes, memory.credentials) as client:
        with pytest.raises(DrainError, match=f"{last.pop()}: it stays until"):
            await drain(client, "w1", timeout=5)
    assert memory.workloads.ready_on(shop) == ["w1", "w1"]
