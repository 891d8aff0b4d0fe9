"""How the health probe tells unhealthy nodes from slow ones."""

from unittest.mock import AsyncMock

from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.rollout import health
from tests.components.rollout.support import CONTROL_PLANES, CREDENTIALS, lab_topology


async def test_slow_node_does_not_count_as_unhealthy(monkeypatch):
    slow, down, _ = CONTROL_PLANES

    async def not_ready(checks, credentials, *, wait_options):
        failing = {slow, down} if wait_options is health.NODE_PROBE else {down}
        return {node.name for node, _ in checks} & failing

    monkeypatch.setattr(health, "not_ready", not_ready)
    monkeypatch.setattr(health, "find_failing", not_ready)
    topology = lab_topology()
    probe = health.HealthProbe(topology, (), AsyncMock(return_value=CREDENTIALS), WaitOptions())
    (await probe.gates()).leases.find_cut_off = AsyncMock(return_value=frozenset())
    assert await probe.find_unhealthy(topology.controlplanes) == {down}
