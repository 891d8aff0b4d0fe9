"""What a refresh learns about a node's installation and its membership."""

import asyncio

import pytest

from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.nodes import ReleaseResource
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation, changed
from tests.lifecycle.node.outages import NEW_VERSION, TARGET, run
from tests.lifecycle.node_removal.in_memory import membership, remove


async def refreshed(memory, **target):
    """Return what the refresh reads on w1, and which of its inputs differ from that."""
    inputs = memory.task(TalosInstallation, "w1", accept_quorum_loss=False, **(TARGET | target)).properties()
    live = await ReleaseResource().read(inputs, Call(lambda: memory.credentials, memory.report))
    return live, changed(inputs | live, inputs)


async def test_refresh_detects_another_version_and_schematic(memory):
    assert (await refreshed(memory))[1] == ["version"]
    memory["w1"].version, memory["w1"].schematic = NEW_VERSION, "b" * 64
    assert (await refreshed(memory, schematic="a" * 64))[1] == ["schematic"]


async def test_refresh_tells_an_interrupted_upgrade_from_an_operators_cordon(memory):
    first = asyncio.create_task(run(memory, "upgrade", "w1"))
    memory.after("Reboot", first.cancel)
    await asyncio.wait([first])
    memory.clock.advance(1)
    assert (await refreshed(memory))[1] == ["unfinished"]
    await run(memory, "upgrade", "w1")
    memory.kubernetes.cordon("w1")
    live, differences = await refreshed(memory)
    assert live["cordoned"] and differences == []


async def test_refresh_tells_maintenance_mode_from_a_node_that_does_not_answer(memory):
    memory["w1"].enter_maintenance()
    memory["w2"].is_reachable = False
    assert await refresh.release(memory["w1"].ref, memory.credentials) == {}
    assert isinstance(await refresh.release(memory["w2"].ref, memory.credentials), Unknown)
    assert isinstance(await refresh.membership(membership(memory, "w2"), memory.credentials), Unknown)


@pytest.mark.parametrize("name", ["w1", "cp3"])
async def test_membership_has_ended_once_the_node_is_removed(memory, name):
    assert await refresh.membership(membership(memory, name), memory.credentials) == {}
    await remove(memory, name)
    assert await refresh.membership(membership(memory, name), memory.credentials) == {"stage": "maintenance"}


@pytest.mark.parametrize("remains", ["Node", "member"])
async def test_erased_machine_is_left_alone_while_the_cluster_still_lists_it(memory, remains):
    memory["cp3"].enter_maintenance()
    if remains == "Node":
        memory.etcd.members.pop()
    else:
        del memory.kubernetes.nodes["cp3"]
    assert "left alone" in (await refresh.membership(membership(memory, "cp3"), memory.credentials)).seen
