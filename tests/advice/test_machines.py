"""Advice that removes an etcd member or a Node is followed, and ends the error that gave it."""

import pulumi
import pytest
from talos_stacks.components.rollout.migration_checks import reject_reverted_nodes

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.cluster import wait_to_join
from talos_stacks.lifecycle.health.etcd import wait_for_quorum_check
from talos_stacks.lifecycle.health.quorum import MemberOperation
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import KubeadmNode
from tests.advice.following import commands_in
from tests.advice.reading import named_in


async def may_reboot_without_cp3(memory):
    """Run the quorum check of a stack file that has lost the entry of cp3."""
    listed, options = memory.control_planes[:2], memory.wait_options()
    await wait_for_quorum_check(
        MemberOperation.GOES_DOWN, listed[0], listed, memory.credentials, wait_options=options, accept_loss=True
    )


async def may_join(memory):
    new = NodeRef("cp4", "192.0.2.14")
    await wait_to_join(new, memory.control_planes, memory.credentials, wait_options=memory.wait_options())


@pytest.mark.parametrize("gate", [may_reboot_without_cp3, may_join])
async def test_dead_member_is_removed(memory, gate):
    memory["cp3"].power_off()
    with pytest.raises(NotReady, match="if it is permanently lost") as error:
        await gate(memory)
    member = memory["cp3"].member.id
    assert commands_in(error.value.hint) == [f"talosctl -n {memory['cp1'].address} etcd remove-member {member:016x}"]
    memory.etcd.remove(member)
    await gate(memory)


async def test_running_member_that_the_stack_lacks_is_reset(memory):
    with pytest.raises(NotReady, match="erases all its disks") as error:
        await may_reboot_without_cp3(memory)
    assert commands_in(error.value.hint) == [f"talosctl -n {memory['cp3'].address} reset"]
    memory.etcd.remove(memory["cp3"].member.id)
    memory["cp3"].enter_maintenance()
    await may_reboot_without_cp3(memory)


async def test_kubeadm_machine_that_was_only_powered_on_is_taken_out_again(memory):
    machine = memory.add("old", "worker", has_talos=False)
    old = KubeadmNode(name="old", role="worker", address=machine.address)
    with pytest.raises(pulumi.RunError, match="power it off and delete its Node") as error:
        await reject_reverted_nodes([old], memory.control_planes, memory.credentials)
    name = named_in(str(error.value), r"(\S+) \(\S+\) is a kubeadm node again")
    memory[name].power_off()
    del memory.kubernetes.nodes[name]
    await reject_reverted_nodes([old], memory.control_planes, memory.credentials)
