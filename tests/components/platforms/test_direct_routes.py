"""An update needs a direct route to each machine that it configures in maintenance mode, and to no other."""

import re
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout import hardware_gate

from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"


@pytest.fixture(autouse=True)
def only_endpoints_are_reachable(monkeypatch):
    monkeypatch.setattr(hardware_gate, "without_direct_route", AsyncMock(side_effect=lambda nodes, *_: nodes))


def test_update_without_a_route_creates_nothing(tmp_path):
    stack = Deployment(Site("proxmox", tmp_path))
    with pytest.raises(pulumi.RunError, match=rf"{WORKER} \(10\.30\.0\.121\): this host has no direct route"):
        stack.up(small_cluster("proxmox"))
    assert stack.steps == []


async def needing_a_route(*deployed, rejoining=(), **worker):
    cluster = small_cluster("proxmox")
    cluster["nodes"][1] |= worker
    nodes = {node["name"]: AppliedConfig(f"::{node['name']}", node["address"], "") for node in cluster["nodes"]}
    state = DeployedState(nodes={name: nodes[name] for name in deployed}, is_bootstrapped=True)
    try:
        await hardware_gate.require_direct_routes(load(cluster), state, rejoining)
    except pulumi.RunError as error:
        return re.findall(r"(\S+) \(10\.", str(error))
    return []


async def test_only_a_node_that_joins_needs_a_route(monkeypatch):
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: False)
    assert await needing_a_route(CONTROL_PLANE, WORKER) == []
    assert await needing_a_route(CONTROL_PLANE) == [WORKER]
    assert await needing_a_route(CONTROL_PLANE, WORKER, rejoining=[WORKER]) == [WORKER]
    assert await needing_a_route(CONTROL_PLANE, WORKER, rejoining=[WORKER], hold=True) == []
    monkeypatch.setenv(RECONFIGURE, WORKER)
    assert await needing_a_route(CONTROL_PLANE, WORKER) == [WORKER]
