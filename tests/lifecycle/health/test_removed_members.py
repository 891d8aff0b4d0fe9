"""A control plane that etcd has removed is named with its repair, and no other node is mistaken for one."""

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from tests.lifecycle.node.outages import refusal

REJOIN = "`talos-stacks etcd rejoin cp3`, which erases"


async def reject(memory):
    async with memory.client_pool() as client_pool:
        views = await etcd.views(client_pool, memory.control_planes)
        await etcd.reject_removed_members(client_pool, memory.control_planes, views)


async def test_status_and_the_update_name_the_same_command(memory):
    memory.etcd.remove(memory["cp3"].member.id)
    with pytest.raises(NotReady, match=REJOIN):
        await reject(memory)
    async with memory.client_pool() as client_pool:
        (line,) = EtcdCluster.of(await etcd.views(client_pool, memory.control_planes)).describe_missing_votes()
    assert REJOIN in line


@pytest.mark.parametrize("operation", ["reboot", "upgrade"])
async def test_removed_member_is_not_drained(memory, operation):
    memory.etcd.remove(memory["cp3"].member.id)
    assert REJOIN in await refusal(memory, operation, "cp3")
    assert memory.changes == []


async def test_stopped_member_at_a_new_address_is_not_taken_for_a_removed_one(memory):
    memory["cp3"].stop_etcd()
    memory["cp3"].address = "192.0.2.33"
    await reject(memory)
    assert not memory.requests("Read cp3")
