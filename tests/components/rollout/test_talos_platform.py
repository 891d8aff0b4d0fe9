"""No node is upgraded with the installer of another platform than it reports."""

from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.upgrade_preflight import InstallerPullError, UpgradePreflight, pull_installers

from talos_stacks.clients.talos import Code
from talos_stacks.topology import load
from tests.memory_cluster.errors import RpcError
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow


def topology_on(memory, platform, **keys):
    nodes = [
        {"name": name, "role": "worker" if name == "w1" else "controlplane", "address": memory[name].address}
        for name in ("cp1", "w1")
    ]
    return load(
        {
            "name": "cloud",
            "versions": CONTRACT_1_13 | {"talos": "v1.13.10"},
            "platform": {"kind": "bare-metal", "talosPlatform": platform},
            "network": {"nodes": "auto"},
            "nodes": nodes,
            **keys,
        }
    )


async def pull(memory, platform, **keys):
    schematics = dict.fromkeys(memory.machines, "")
    return await pull_installers(
        topology_on(memory, platform, **keys), schematics, memory.credentials, memory.wait_options()
    )


async def test_upgrade_stops_before_any_node_until_the_stack_has_the_platform(memory):
    memory["cp1"].platform = memory["w1"].platform = "hcloud"
    for _ in range(2):
        with pytest.raises(InstallerPullError, match=r"(?s)cp1 .*talosPlatform to hcloud.*\nw1 .*nocloud-installer"):
            await pull(memory, "nocloud")
    assert memory.changes == []
    assert await pull(memory, "hcloud") == {"cp1": False, "w1": False}


async def test_node_that_is_not_upgraded_stops_nothing(memory):
    memory["cp1"].platform = "hcloud"
    memory["w1"].version, memory["w1"].schematic = "v1.13.10", ""
    assert await pull(memory, "hcloud") == {"cp1": False, "w1": True}


async def test_node_that_was_silent_at_first_is_asked_before_its_upgrade(memory):
    topology = topology_on(memory, "hcloud")
    credentials = AsyncMock(return_value=memory.credentials)
    preflight = UpgradePreflight(
        RolloutContext(topology, topology.controlplanes, credentials, memory.wait_options()), None
    )
    with pytest.raises(InstallerPullError, match=r"w1 .*runs the platform metal"):
        await preflight.check_late(topology.node("w1"))
    memory["w1"].platform = "hcloud"
    await preflight.check_late(topology.node("w1"))


async def test_only_a_waiver_for_the_node_and_the_platform_accepts_another_installer(memory):
    memory["cp1"].platform, memory["w1"].platform = "hcloud", "equinixMetal"
    waiver = {"check": "node-fault", "reason": "a test"}
    with pytest.raises(InstallerPullError, match=r"w1 .*; set images.default.installerName to equinixMetal-installer"):
        await pull(memory, "hcloud", waivers=[waiver | {"node": "w1"}])
    assert await pull(memory, "hcloud", waivers=[waiver | {"node": "w1", "value": "talosPlatform"}])


async def test_other_platform_and_failed_pull_are_reported_together(memory):
    memory["cp1"].platform = "hcloud"
    memory.fail("Pull", RpcError(Code.NOT_FOUND, "not found"))
    with pytest.raises(InstallerPullError, match=r"(?s)w1 .*runs the platform metal.*\ncp1 .*not found"):
        await pull(memory, "hcloud")
