"""The VIP leaves a control plane before its change, and a failure to move it is only a warning."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import AddressStatusSpec
from talos_stacks.lifecycle.health import vip
from tests.memory_cluster.errors import RpcError


async def hand_off(memory, *peers, timeout=4):
    async with memory.client_pool() as client_pool:
        options = memory.wait_options(timeout=timeout)
        await vip.hand_off(client_pool, memory["cp1"].ref, options, [memory[name].ref for name in peers])


async def test_node_with_only_other_addresses_is_left_alone(memory):
    memory["cp1"].resources["AddressSpecs"] = {"configuration/eth0/192.0.2.1/24": AddressStatusSpec()}
    await hand_off(memory)
    assert memory.changes == memory.lines == []


async def test_node_that_does_not_answer_is_left_alone_with_a_warning(memory):
    memory.vip = "cp1"
    memory.fail("AddressSpecs", RpcError(Code.INTERNAL))
    await hand_off(memory)
    assert memory.changes == [] and "does not answer" in memory.warnings[0]


@pytest.mark.parametrize(
    ("holder", "peers", "has_moved"),
    [("cp3", ["cp2", "cp3"], True), (None, [], True), (None, ["cp2", "cp3"], False), ("cp1", [], False)],
)
async def test_vip_has_moved_once_the_node_has_lost_it_and_any_known_peer_has_it(memory, holder, peers, has_moved):
    memory.vip = "cp1"
    memory.after("ServiceRestart", lambda: setattr(memory, "vip", holder))
    memory["cp2"].power_off()
    await hand_off(memory, *peers)
    assert memory.changes == ["ServiceRestart cp1"]
    assert ["could not move the VIP" in line for line in memory.warnings] == ([] if has_moved else [True])


@pytest.mark.parametrize(("timeout", "seconds"), [(600, 30), (10, 10)])
async def test_vip_that_stays_delays_the_change_by_half_a_minute_at_most(memory, timeout, seconds):
    memory.vip = "cp1"
    memory.handlers["ServiceRestart"] = lambda *_: None
    await hand_off(memory, timeout=timeout)
    assert seconds - 2 <= memory.clock.now <= seconds


@pytest.mark.parametrize(("at_vip", "holder"), [(b"b", "b"), (b"other", None), (None, None)])
async def test_holder_of_the_vip_has_its_certificate(monkeypatch, at_vip, holder):
    async def certificate(address, _):
        return {"vip": at_vip, "a": None, "b": b"b"}[address]

    monkeypatch.setattr(vip.https, "certificate", certificate)
    assert await vip.find_vip_holder("vip", ["a", "b"]) == holder
