"""When a client checks its machine, and which differences stop a change."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from talos_stacks.clients.talos import Client, Code, TalosError, guard
from talos_stacks.clients.talos.errors import WrongMachineError
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from tests.memory_cluster.errors import RpcError


def client_of(memory, name="w1"):
    return Client(memory[name].address, memory.credentials, name=name, attempts=1)


async def reboot(memory, name="w1"):
    async with client_of(memory, name) as client:
        await client.reboot()


async def assert_rejected(memory, name="w1"):
    with pytest.raises(WrongMachineError):
        await reboot(memory, name)
    assert memory.changes == []


@pytest.mark.parametrize(("field", "value"), [("cluster_name", "other"), ("hostname", "w10"), ("role", "controlplane")])
async def test_one_difference_stops_a_change_unless_the_stack_does_not_know_that_value(memory, field, value):
    setattr(memory["w1"], field, value)
    await assert_rejected(memory)
    memory.credentials = replace(memory.credentials, roster=Roster({"w1": (MachineIdentity(),)}))
    await reboot(memory)
    assert memory.changes == ["Reboot w1"]


async def test_hostname_from_dhcp_stops_a_change_only_if_it_is_another_nodes(memory):
    memory["w1"].config = "machine: {type: worker}"
    memory["w1"].hostname = "W2.example.org"
    await assert_rejected(memory)
    memory["w1"].hostname = "talos-abc"
    await reboot(memory)
    assert memory.changes == ["Reboot w1"]


async def test_role_that_cannot_read_the_config_compares_the_cluster_name(memory):
    memory.fail("MachineConfigs", RpcError(Code.PERMISSION_DENIED, "not authorized"))
    memory["w1"].cluster_name = "other"
    await assert_rejected(memory)
    await reboot(memory, "w2")
    assert memory.changes == ["Reboot w2"]


async def test_machine_that_cannot_be_checked_is_not_changed(memory):
    memory.fail("MachineConfigs", RpcError(Code.INTERNAL, "failed"))
    with pytest.raises(TalosError):
        await reboot(memory)
    assert memory.changes == []


@pytest.mark.parametrize(
    ("code", "seconds", "name"),
    [
        pytest.param(Code.UNAVAILABLE, 5, "w1", id="late"),
        pytest.param(Code.INTERNAL, 0, "w1", id="not lost"),
        pytest.param(Code.UNAVAILABLE, 0, "w2", id="other node"),
    ],
)
async def test_call_is_checked_again_unless_it_is_the_prompt_retry_of_a_lost_one(
    memory, code, seconds, name, monkeypatch
):
    monkeypatch.setattr(guard, "time", clock := Mock())
    clock.monotonic.return_value = 0
    memory.fail("Reboot", RpcError(code, "failed"), times=1)
    with pytest.raises(TalosError):
        await reboot(memory)
    clock.monotonic.return_value = seconds
    memory[name].cluster_name = "other"
    await assert_rejected(memory, name)


async def test_dry_run_needs_no_check(memory):
    memory["w1"].cluster_name = "other"
    async with client_of(memory) as client:
        await client.apply("version: v1alpha1\n", dry_run=True)
    assert len(memory.calls) == 1 and memory.changes == []


def test_part_of_a_roster_has_only_the_named_nodes_that_it_knows():
    identities = (MachineIdentity("own"),)
    roster = Roster({"w1": identities, "w2": identities}, frozenset({"w1", "w2"}))
    assert roster.only(["w1", "new"]) == Roster({"w1": identities}, frozenset({"w1"}))
