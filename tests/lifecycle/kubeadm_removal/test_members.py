"""While kubeadm machines are etcd members: who may join, and which machine is the one at a shared address."""

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.engine.plugin import refresh
from talos_stacks.lifecycle.health.cluster import wait_for_member, wait_for_other_control_planes, wait_to_join
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots.create import take_snapshot
from talos_stacks.lifecycle.snapshots.settings import new_identity, recipient_of
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from tests.docs.outputs import assert_documented
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.lifecycle.node_removal.in_memory import membership, remove
from tests.lifecycle.snapshots.files import snapshot

NEXT = NodeRef("cp2", "192.0.2.99")


async def join(memory):
    await wait_to_join(NEXT, memory.control_planes, memory.credentials, wait_options=memory.wait_options())


async def test_no_control_plane_joins_while_a_member_is_off(empty_memory):
    memory = Migration(empty_memory, talos=0).memory
    await join(memory)
    memory["old3"].power_off()
    with pytest.raises(NotReady, match=r"before another joins; last seen: old3 is not up.*etcdctl member remove"):
        await join(memory)


async def test_learner_is_no_member_yet_and_keeps_the_next_one_out(empty_memory):
    memory = Migration(empty_memory).memory
    memory["cp1"].member.is_learner = True
    with pytest.raises(NotReady, match=r"still a learner; .*logs etcd"):
        await wait_for_member(
            memory["cp1"].ref, memory.control_planes, memory.credentials, wait_options=memory.wait_options()
        )
    with pytest.raises(NotReady, match="before another joins; last seen: cp1 is"):
        await join(memory)


async def test_successors_with_the_same_address_are_not_mistaken_for_members(empty_memory, tmp_path):
    memory = Migration(empty_memory, talos=0).memory
    memory.etcd.snapshot = snapshot(1)
    old, credentials, wait_options = memory.control_planes, memory.credentials, memory.wait_options()
    new = [NodeRef(machine.name, machine.address) for machine in old]
    await wait_for_other_control_planes(new[0], new, credentials, wait_options=wait_options, leaving=old)
    place, recipients = SnapshotStorage("kept", tmp_path), [recipient_of(new_identity())]
    assert (await take_snapshot("old", [*new, *old], credentials, place, recipients, wait_options=wait_options)).size


async def test_node_reverted_to_kubeadm_is_detected_and_not_reset(empty_memory):
    memory = Migration(empty_memory).memory
    successor = membership(memory, "cp1")
    memory["cp1"].has_talos = False
    memory.kubernetes.register(memory["cp1"])
    assert await refresh.membership(successor, memory.credentials) == {"stage": "kubeadm"}
    await remove(memory, "cp1", machine=successor.machine)
    assert "skipped, because it runs" in memory.lines[-1] and memory.changes == []


async def test_request_to_power_the_machine_off_is_as_in_the_manual(empty_memory):
    await Migration(empty_memory).remove("old1", successor="cp1")
    assert_documented("kubeadm-shutdown", "\n".join(empty_memory.lines))
