"""Advice that removes, erases or rolls back is followed as it is printed, on simulated machines with real etcd."""

import pulumi
import pytest
from talos_stacks.components.rollout.migration_checks import reject_reverted_nodes

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.cluster import wait_to_join
from talos_stacks.lifecycle.health.etcd import wait_for_quorum_check
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.quorum import MemberOperation
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade.rollback import roll_back
from talos_stacks.topology import KubeadmNode
from tests.advice.following import follow
from tests.advice.reading import named_in
from tests.cli.machines import member
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import bring_up, etcd, running

pytestmark = pytest.mark.exhaustive
STATIC_POD = (
    "machine: {pods: [{apiVersion: v1, kind: Pod, metadata: {name: own}, spec: {containers: [{name: a, image: a}]}}]}"
)


@pytest.fixture
async def lab(tmp_path):
    """Three control plane nodes and a worker, with a key in etcd that must survive."""
    async for lab in running(tmp_path, etcd()):
        await bring_up(lab)
        await member(lab, "cp1").put("kept", b"yes")
        yield lab


def nodes(lab, *names):
    return [NodeRef(name, lab.named(name).hardware.address) for name in names]


async def may_reboot_without_cp3(lab, timeout):
    """Run the quorum check of a stack file that has lost the entry of cp3."""
    listed = nodes(lab, "cp1", "cp2")
    options = WaitOptions(timeout=timeout)
    await wait_for_quorum_check(
        MemberOperation.GOES_DOWN, listed[0], listed, lab.credentials(), wait_options=options, accept_loss=True
    )


async def may_join(lab, timeout):
    options = WaitOptions(timeout=timeout)
    control_planes = nodes(lab, "cp1", "cp2", "cp3")
    await wait_to_join(NodeRef("cp4", f"{lab.network}.14"), control_planes, lab.credentials(), wait_options=options)


async def assert_only_cp3_left(lab):
    assert sorted(item.name for item in await member(lab, "cp1").members()) == ["cp1", "cp2"]
    assert await member(lab, "cp2").get("kept") == b"yes"
    assert {entry["machine"] for entry in lab.events("reset")} <= {"cp3"}


@pytest.mark.parametrize("gate", [may_reboot_without_cp3, may_join])
async def test_dead_member_is_removed(lab, gate, tmp_path):
    await lab.named("cp3").power_off()
    with pytest.raises(NotReady, match="if it is permanently lost") as error:
        await gate(lab, 15)
    await follow(lab, error.value.hint, tmp_path)
    await gate(lab, 60)
    await assert_only_cp3_left(lab)


async def test_running_member_that_the_stack_lacks_is_reset(lab, tmp_path):
    with pytest.raises(NotReady, match="erases all its disks") as error:
        await may_reboot_without_cp3(lab, 10)
    await follow(lab, error.value.hint, tmp_path)
    await may_reboot_without_cp3(lab, 60)
    await assert_only_cp3_left(lab)


async def test_only_the_unready_node_is_rolled_back(lab):
    machine = lab.named("cp2")
    await lab.apply(machine, lab.configuration("cp2", "controlplane", STATIC_POD, vip=True))
    before, upgrade = machine.version, TalosUpgrade(lab, "cp2", timeout=25.0)

    def break_new_version(entry):
        if entry["event"] == "boot" and machine.version == upgrade.version:
            lab.faults.set("cp2", "static-pod-unready")
        elif entry["event"] == "boot":
            lab.faults.clear("cp2")

    lab.journal.watch(break_new_version)
    with pytest.raises(OperationError, match="which rolls the node back"):
        await upgrade.run()
    boots = len(lab.events("boot"))
    await roll_back(upgrade.release, (upgrade.version, ""), lab.credentials(), print)
    assert machine.version == before
    another = TalosUpgrade(lab, "cp2", timeout=120.0)
    await another.run()
    assert machine.version == another.version and await another.leftovers() == []
    assert [entry["machine"] for entry in lab.events("boot")[boots:]] == ["cp2", "cp2"]
    assert await member(lab, "cp1").get("kept") == b"yes" and lab.events("violation") == []


async def test_kubeadm_machine_that_was_only_powered_on_is_taken_out_again(lab, monkeypatch, tmp_path):
    old = KubeadmNode(name="w1", role="worker", address=lab.named("w1").hardware.address)
    control_planes = nodes(lab, "cp1", "cp2")
    monkeypatch.setattr(Node, "is_foreign", True)
    with pytest.raises(pulumi.RunError, match="power it off and delete its Node") as error:
        await reject_reverted_nodes([old], control_planes, lab.credentials())
    name = named_in(str(error.value), r"(\S+) \(\S+\) is a kubeadm node again")
    await lab.named(name).power_off()
    await follow(lab, f"`kubectl delete node {name} --wait=false`", tmp_path)
    await reject_reverted_nodes([old], control_planes, lab.credentials())
    assert len(await member(lab, "cp1").members()) == 3 and await member(lab, "cp1").get("kept") == b"yes"
