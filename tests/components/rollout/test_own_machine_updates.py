"""The gates around the in-place updates of a program's own machines."""

import asyncio
import time
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout import located_nodes
from talos_stacks.components.rollout.located_nodes import MachineUpdates

from talos_stacks.clients.kubernetes import DrainError
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.locks import cluster_lock
from talos_stacks.lifecycle.rollout.health import HEAD_START
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from tests.lifecycle.workload.workloads import POOL

pytestmark = pytest.mark.slow


class Provider:
    """Restarts machines between the hooks of one update."""

    def __init__(self, stack, gone=(), **options):
        stack.start_update(timeout=60, **options)
        self._memory, self.node = stack.memory, stack.topology.node
        self.gates = MachineUpdates(stack.topology, stack.state, stack.memory.credentials, gone)

    async def update(self, name, *, comes_back=True):
        await self.gates.begin(self.node(name))
        self._memory.changes.append(f"update {name}")
        self._memory[name].power_off()
        await asyncio.sleep(1)
        if comes_back:
            self._memory[name].boot()
        await self.gates.finish(self.node(name))


def drained_for_update(*names):
    return [f"{step} {name}" for name in names for step in ("cordon", "update", "uncordon")]


async def test_machines_are_drained_and_updated_one_at_a_time(stack):
    stack.deploy(workers=2)
    provider = Provider(stack, rollout={"workersAtOnce": 2})
    await asyncio.gather(provider.update("w1"), provider.update("w2"))
    await provider.gates.confirm()
    assert stack.steps == drained_for_update("w1", "w2")


async def test_blocked_drain_keeps_this_machine_and_the_next_unchanged(stack):
    stack.deploy(workers=2).kubernetes.protected.add("app-w1")
    provider = Provider(stack, rollout={"drain": {"timeout": 1}})
    with pytest.raises(DrainError):
        await provider.update("w1")
    with pytest.raises(RolloutStopped, match="w2 was not changed because w1 failed"):
        await provider.update("w2")
    assert stack.steps == ["cordon w1", "uncordon w1"]


async def test_machine_that_does_not_come_back_stops_the_next(stack):
    stack.deploy(workers=2)
    provider = Provider(stack)
    with pytest.raises(NotReady, match="w1"):
        await provider.update("w1", comes_back=False)
    with pytest.raises(RolloutStopped):
        await provider.update("w2")
    assert "cordon w2" not in stack.steps


async def test_failure_of_the_provider_lifts_the_cordon_and_stops_the_next(stack):
    stack.deploy(workers=2)
    provider = Provider(stack)
    await provider.gates.begin(provider.node("w1"))
    await provider.gates.fail(provider.node("w1"))
    with pytest.raises(RolloutStopped):
        await provider.update("w2")
    assert stack.steps == ["cordon w1", "uncordon w1"]


async def test_update_without_a_drain_needs_no_wait(stack):
    memory = stack.deploy()
    provider = Provider(stack)
    await provider.gates.finish(provider.node("w1"))
    await provider.gates.fail(provider.node("w1"))
    await provider.gates.confirm()
    assert memory.requests("") == []


async def test_control_plane_stays_on_while_another_is_down(stack):
    stack.deploy(control_planes=3)["cp3"].power_off()
    provider = Provider(stack)
    assert await provider.gates.find_unhealthy(stack.topology.controlplanes) == {"cp3"}
    with pytest.raises(NotReady, match="cp3"):
        await provider.update("cp1")
    assert stack.steps == []


async def test_gates_do_not_wait_for_a_node_whose_machine_is_gone(stack):
    stack.deploy(workers=2)["w2"].power_off()
    await Provider(stack, gone={"w2"}).update("w1")
    assert stack.steps == drained_for_update("w1")


async def test_gates_use_the_addresses_in_the_state(stack):
    memory = stack.deploy(control_planes=3)
    stack.node_settings = {"cp1": {"address": "192.0.2.77"}, "cp2": {"address": "192.0.2.78"}}
    provider = Provider(stack)
    assert not await provider.gates.find_unhealthy(stack.topology.nodes)
    await provider.update("cp1")
    assert stack.steps == drained_for_update("cp1") and memory["cp1"].is_up


async def test_only_the_first_machine_of_a_role_soaks(stack):
    stack.deploy(workers=2)
    provider, seconds = Provider(stack, rollout={"soak": 40}), []
    for name in ("w1", "w2"):
        start = time.monotonic()
        await provider.update(name)
        seconds.append(time.monotonic() - start)
    assert seconds[0] >= 40 > seconds[1]


async def test_last_look_finds_a_workload_that_fails_after_it_has_come_back(stack):
    memory = stack.deploy(workers=2)
    for worker in memory.workers:
        memory.workloads.label(worker.name, **POOL)
    memory.workloads.add("shop", nodeSelector=POOL)
    provider = Provider(stack)
    await provider.update("w1")
    memory.workloads.broken["w1"] = "no network"
    with pytest.raises(NotReady, match="Deployment default/shop"):
        await provider.gates.confirm()


async def test_dead_retiring_member_leaves_before_the_first_drain(stack):
    stack.deploy(control_planes=4)["cp4"].power_off()
    stack.node_settings = {"cp4": {"retire": True}}
    await Provider(stack).update("cp1")
    assert len(stack.memory.etcd.members) == 3 and stack.steps[-3:] == drained_for_update("cp1")


async def test_leftover_cordons_are_removed_only_before_the_first_machine(stack, monkeypatch):
    monkeypatch.setattr(located_nodes, "remove_leftover_cordons", remove := AsyncMock())
    memory = stack.deploy(workers=2)
    provider = Provider(stack)
    await provider.update("w1")
    await provider.update("w2")
    assert [call.args[0] for call in remove.await_args_list] == [{memory["cp1"].address, memory["w2"].address}]


async def test_quorum_lock_and_heartbeat_last_while_the_provider_changes_a_control_plane(stack):
    memory = stack.deploy(control_planes=3)
    provider = Provider(stack)
    await provider.gates.begin(provider.node("cp1"))
    await asyncio.sleep(31)
    assert "the provider" in stack.log["info"][-1]
    with pytest.raises(TimeoutError):
        cluster_lock(memory.credentials).acquire()
    await provider.gates.finish(provider.node("cp1"))
    with cluster_lock(memory.credentials) as lock:
        assert lock.is_locked


async def test_drain_asks_neither_workers_nor_new_control_planes_about_etcd(stack):
    memory = stack.deploy(control_planes=4)
    memory.etcd.remove(memory["cp4"].member.id)
    memory["cp4"].power_off()
    stack.forget("cp4")
    provider = Provider(stack)
    await provider.update("cp1")
    await provider.update("w1")
    assert stack.steps == drained_for_update("cp1", "w1")
    assert memory.requests("Etcd* cp2") and not memory.requests("Etcd* w1")


async def test_repair_of_an_unhealthy_worker_is_not_awaited_before_it_has_the_turn(stack):
    memory = stack.deploy(workers=2)
    memory["w2"].power_off()
    memory.clock.later(5, memory["w2"].boot)
    start = time.monotonic()
    await Provider(stack).update("w1")
    assert time.monotonic() - start < HEAD_START


async def test_drain_of_the_only_control_plane_does_not_take_a_worker_for_its_peer(stack, monkeypatch):
    monkeypatch.setattr(located_nodes, "prepare_power_off", prepare := AsyncMock(wraps=located_nodes.prepare_power_off))
    stack.deploy(workers=2)
    await Provider(stack).update("cp1")
    assert [node.name for node in prepare.await_args.args[0].control_planes] == ["cp1"]
    assert stack.steps == drained_for_update("cp1")
