"""Preemption and priority in the rollout scheduler."""

import asyncio

import pytest

from talos_stacks.lifecycle.rollout.scheduler import RolloutScheduler
from talos_stacks.lifecycle.rollout.unhealthy_first import HealthSurvey
from tests.components.rollout.support import lab_topology, settle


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
    await scheduler.release_when_healthy(joining)
    await blocked


async def test_node_with_an_interrupted_upgrade_goes_first(scheduler):
    other, interrupted = lab_topology().workers
    blocked = asyncio.create_task(scheduler.acquire(other, interrupted=[interrupted.name]))
    await settle()
    assert not blocked.done()
    await scheduler.acquire(interrupted, interrupted=[interrupted.name])
    scheduler.release(interrupted)
    await blocked
