"""Preemption and priority in the rollout scheduler."""

import asyncio

import pytest

from talos_stacks.lifecycle.rollout.health import HealthSurvey
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutScheduler
from tests.components.rollout.support import CONTROL_PLANES, lab_topology, settle, zoned_topology


@pytest.fixture
def scheduler(probe):
    topology = lab_topology()
    return RolloutScheduler(topology, probe, HealthSurvey(probe, topology.nodes))


async def test_joining_control_plane_preempts_node_waiting_for_quorum(scheduler, probe):
    waiting, joining, _ = lab_topology().controlplanes
    blocked = asyncio.create_task(scheduler.acquire(waiting, check_quorum=lambda _: probe.recovered.wait()))
    await settle()
    await asyncio.wait_for(scheduler.acquire(joining, is_joining=True), 60)
    assert not blocked.done()
    probe.recovered.set()
    scheduler.release(joining)
    await blocked


async def test_node_with_an_interrupted_upgrade_goes_first(scheduler):
    other, interrupted = lab_topology().workers
    blocked = asyncio.create_task(scheduler.acquire(other, interrupted=[interrupted.name]))
    await settle()
    assert not blocked.done()
    await scheduler.acquire(interrupted, interrupted=[interrupted.name])
    scheduler.release(interrupted)
    await blocked


@pytest.mark.parametrize(("takes_down", "order"), [(True, (1, 2, 0)), (False, (0, 1, 2))])
async def test_control_plane_with_the_vip_goes_down_last(probe, takes_down, order):
    topology, changed = lab_topology(), []
    probe.vip_holders = frozenset(CONTROL_PLANES[:1])
    scheduler = RolloutScheduler(topology, probe, HealthSurvey(probe, topology.nodes))

    async def change(node):
        await scheduler.acquire(node, change=NodeChange("upgrade", nodes=CONTROL_PLANES, takes_down=takes_down))
        changed.append(node.name)
        scheduler.release(node)

    await asyncio.gather(*map(change, topology.controlplanes))
    assert changed == [CONTROL_PLANES[index] for index in order]


async def test_worker_joins_while_another_waits_for_a_dead_one(probe):
    topology = zoned_topology(("a1", "a2", "a3"))
    dead, healthy, new = topology.workers
    probe.unhealthy.add(dead.name)
    probe.wait_for_response = probe.wait_for_workers = lambda _: probe.recovered.wait()
    scheduler = RolloutScheduler(topology, probe, HealthSurvey(probe, topology.nodes))
    waiting = asyncio.create_task(scheduler.acquire(healthy, change=NodeChange(nodes=[healthy.name])))
    await settle()
    await asyncio.wait_for(scheduler.acquire(new, is_joining=True), 10)
    assert not waiting.done()
    scheduler.release(new)
    probe.recovered.set()
    await waiting
