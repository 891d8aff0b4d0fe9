"""Removing kubeadm machines: etcd is queried directly, the operator powers them off, and a removal can be resumed.

Simulated Talos control planes play the kubeadm ones. Their etcd is real, and their Talos API is not used.
"""

import asyncio
import contextlib
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.clients.kubernetes import DrainError, Node
from talos_stacks.clients.talos import Client, Credentials
from talos_stacks.clients.talos.credentials import KubeadmCredentials
from talos_stacks.clients.talos.errors import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.cluster import wait_for_member, wait_for_other_control_planes, wait_to_join
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.kubeadm_removal.run import is_back, remove_kubeadm_machine
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.snapshots.create import take_snapshot
from talos_stacks.lifecycle.snapshots.settings import new_identity, recipient_of
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.machinery import client_certificate
from tests.docs.outputs import assert_documented
from tests.lifecycle.kubeadm_removal.fake_openstack import cloud
from tests.lifecycle.kubeadm_removal.support import kube_vip_pod
from tests.lifecycle.stuck import stuck_on
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

PLANES = ("cp1", "cp2", "cp3")


def machines(lab: Lab) -> tuple[KubeadmMachine, ...]:
    return tuple(KubeadmMachine(name, lab.named(name).hardware.address) for name in PLANES)


def credentials(lab: Lab) -> Credentials:
    secrets, admin = lab.secrets, client_certificate(lab.secrets.os)
    pems = (pem.encode() for pair in (secrets.etcd, secrets.k8s) for pem in (pair.crt, pair.key))
    return Credentials(
        *(pem.encode() for pem in (secrets.os.crt, admin.crt, admin.key)), kubeadm=KubeadmCredentials.of(*pems)
    )


def removal(lab: Lab, name: str, **settings: Any) -> KubeadmRemoval:
    control_planes = machines(lab)
    machine = next(node for node in control_planes if node.name == name)
    others = tuple(node for node in control_planes if node != machine)
    arguments = {"successor": others[0], "timeout": 30.0, "drain_timeout": 5.0, "go_on_undrained": False, **settings}
    return KubeadmRemoval(machine, True, others, **arguments)


async def rejoin(lab: Lab, name: str) -> None:
    machine, voting = lab.named(name), len(lab.events("etcd-voting", name))
    machine.wipe()
    await machine.power_on()
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    await lab.apply(machine, lab.configuration(name, "controlplane", vip=True))
    await until(lambda: len(lab.events("etcd-voting", name)) > voting, "the etcd member to vote")


async def test_members_are_read_without_the_talos_api(cluster: Lab) -> None:
    async with WaitOptions().client_pool(credentials(cluster)) as client_pool:
        members = EtcdCluster.of(await etcd.views(client_pool, machines(cluster)))
        assert sorted(member.name for member in members.members if member.up) == list(PLANES)
        assert len(members.voters) == 3 and [*members.doubts()] == []
        assert sum(view.status.leader == view.status.member_id for view in members.views) == 1
        client = await client_pool.client(machines(cluster)[0])
        snapshot = b"".join([chunk async for chunk in client.etcd_snapshot()])
        assert len(snapshot) % 512 == 32, "a database and its hash"


def without_talos(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the Talos API unreachable, and let every Node report another operating system."""
    connect = Client.__init__
    monkeypatch.setattr(Client, "__init__", lambda *arguments, **named: connect(*arguments, **named | {"port": 1}))
    monkeypatch.setattr(Node, "is_foreign", True)


async def test_successors_with_same_address_are_not_mistaken_for_members(
    cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    without_talos(monkeypatch)
    old, creds, wait_options = machines(cluster), credentials(cluster), WaitOptions(timeout=20)
    new = [NodeRef(machine.name, machine.address) for machine in old]
    await wait_for_other_control_planes(new[0], new, creds, wait_options=wait_options, leaving=old)
    place, recipients = SnapshotStorage("kept", tmp_path), [recipient_of(new_identity())]
    assert (await take_snapshot("old", [*new, *old], creds, place, recipients, wait_options=wait_options)).size


async def test_node_reverted_to_kubeadm_is_detected_and_not_reset(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, creds, messages = NodeRef("cp3", cluster.named("cp3").hardware.address), credentials(cluster), list[str]()
    removed = removal(cluster, "cp3", successor=node)
    membership = Membership(node, True, machines(cluster), 30.0, 5.0, False, labels=(), reboot=True)
    assert await is_back(removed, creds) is False, "the Node belongs to the successor"
    without_talos(monkeypatch)
    assert await refresh.membership(membership, creds) == {"stage": "kubeadm"}
    await remove_node(membership, creds, messages.append)
    assert "skipped, because it runs" in messages[-1] and not cluster.events("etcd-left")
    assert await is_back(removed, creds) is True


async def test_control_plane_leaves_etcd_only_after_power_off(cluster: Lab) -> None:
    messages: list[str] = []
    task = asyncio.create_task(remove_kubeadm_machine(removal(cluster, "cp3"), credentials(cluster), messages.append))
    await until(
        lambda: task.done() or any("ready for shutdown: power it off" in line for line in messages), "the request"
    )
    assert not cluster.events("etcd-left", "cp3"), "it stays a member until it is off"
    assert_documented("kubeadm-shutdown", "\n".join(messages))
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    await cluster.named("cp3").power_off()
    with stuck_on("cp3 is not up"), pytest.raises(NotReady, match=r"cp3 is not up.*etcdctl member remove"):
        await wait_to_join(
            KubeadmMachine("cp4", "127.0.0.1"),
            machines(cluster),
            credentials(cluster),
            wait_options=WaitOptions(timeout=6),
        )
    await remove_kubeadm_machine(removal(cluster, "cp3"), credentials(cluster), messages.append)
    async with WaitOptions().client_pool(credentials(cluster)) as client_pool:
        views = await etcd.views(client_pool, machines(cluster))
    assert [view.name for view in views] == ["cp1", "cp2"], "a removed machine is no longer listed"
    assert await is_back(removal(cluster, "cp3"), credentials(cluster)) is False
    await rejoin(cluster, "cp3")
    assert await is_back(removal(cluster, "cp3"), credentials(cluster)) is True


async def test_openstack_server_is_stopped_automatically(cluster: Lab) -> None:
    server, messages, machine = "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11", list[str](), cluster.named("cp3")
    async with cloud({server: machine}, lambda _: machine.power_off()) as (config, _):
        await remove_kubeadm_machine(
            removal(cluster, "cp3", server=server), credentials(cluster), messages.append, config
        )
    assert any("stopping its server" in line for line in messages)
    assert not any("power it off" in line for line in messages)
    async with WaitOptions().client_pool(credentials(cluster)) as client_pool:
        assert [view.name for view in await etcd.views(client_pool, machines(cluster))] == ["cp1", "cp2"]
    await rejoin(cluster, "cp3")


async def test_machine_that_stays_on_keeps_its_etcd_member(cluster: Lab) -> None:
    expected = "for the machine to be powered off; last seen: etcd accepts connections; power it off"
    with stuck_on("etcd accepts connections"), pytest.raises(OperationError, match=expected):
        await remove_kubeadm_machine(removal(cluster, "cp2", timeout=6.0), credentials(cluster), lambda _: None)
    async with WaitOptions().client_pool(credentials(cluster)) as client_pool:
        assert len(EtcdCluster.of(await etcd.views(client_pool, machines(cluster))).voters) == 3


async def test_removal_is_blocked_while_another_member_is_down(cluster: Lab) -> None:
    messages: list[str] = []
    await cluster.named("cp1").power_off()
    with stuck_on("cp1 is not up"), pytest.raises(OperationError, match="cp1"):
        await remove_kubeadm_machine(removal(cluster, "cp2", timeout=6.0), credentials(cluster), messages.append)
    assert not any("power it off" in line for line in messages)
    await cluster.named("cp1").power_on()
    await until(lambda: (cluster.named("cp1").describe()["etcd"] or {}).get("healthy"), "etcd to be healthy")


async def test_removal_waits_for_the_successors_node(cluster: Lab) -> None:
    absent = NodeRef("cp-9", "192.0.2.9")
    expected = r"cp-9 .*waited .* for the successor to accept pods; last seen: its Node is not registered"
    with stuck_on("its Node is not registered"), pytest.raises(OperationError, match=expected):
        await remove_kubeadm_machine(
            removal(cluster, "cp2", timeout=6.0, successor=absent), credentials(cluster), lambda _: None
        )


async def test_last_kubeadm_control_plane_waits_for_kube_vip_on_talos(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def skip(*_: object) -> None:
        """All API servers here are Talos's."""

    async def all_pods(_: object) -> list[Any]:
        return [kube_vip_pod("cp2"), kube_vip_pod("cp1", crashes=True)]

    monkeypatch.setattr("talos_stacks.lifecycle.kubeadm_removal.run.wait_until_interoperable", skip)
    monkeypatch.setattr("talos_stacks.clients.kubernetes.pods.all_pods", all_pods)
    others = tuple(NodeRef(node.name, node.address) for node in machines(cluster) if node.name != "cp2")
    last, messages = replace(removal(cluster, "cp2"), control_planes=others), list[str]()
    with stuck_on("CrashLoopBackOff"), pytest.raises(OperationError, match=r"kube-vip-cp1 on cp1 fails.*vip_interface"):
        await remove_kubeadm_machine(last, credentials(cluster), messages.append)
    assert not any("power it off" in line for line in messages)


async def test_blocked_drain_names_the_pods_and_uncordons(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    leaving, messages = removal(cluster, "cp2", timeout=10.0), list[str]()

    async def node() -> Node | None:
        async with WaitOptions().client_pool(credentials(cluster)) as client_pool:
            return await MachineNode(leaving, client_pool, WaitOptions(report=messages.append)).read()

    async def drain(*_: object, **__: object) -> None:
        assert (current := await node()) and current.unschedulable
        raise DrainError("cp2", 5, {"shop/database-0": "the disruption budget database needs 3 healthy pods"})

    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", drain)
    with pytest.raises(
        OperationError, match=r"shop/database-0: the disruption budget database needs .*relax the PodDisruption"
    ):
        await remove_kubeadm_machine(leaving, credentials(cluster), messages.append)
    assert (current := await node()) and not current.unschedulable
    assert not any("power it off" in line for line in messages)


async def test_removal_is_blocked_while_new_member_is_a_learner(cluster: Lab) -> None:
    await cluster.named("cp3").power_off()
    await remove_kubeadm_machine(removal(cluster, "cp3"), credentials(cluster), lambda _: None)
    cluster.faults.set("cp3", "etcd-behind")
    added = len(cluster.events("etcd-member-added", "cp3"))
    joins = asyncio.create_task(rejoin(cluster, "cp3"))
    try:
        await until(lambda: len(cluster.events("etcd-member-added", "cp3")) > added, "a learner")
        new = NodeRef("cp3", cluster.named("cp3").hardware.address)
        with stuck_on("still a learner"), pytest.raises(NotReady, match=r"still a learner; .*logs etcd"):
            await wait_for_member(new, [new], credentials(cluster), wait_options=WaitOptions(timeout=8))
        cluster.faults.set("cp3", "etcd-slow", stalls=1)
        with pytest.raises(NotReady, match=r"to be up and voting before another joins; last seen: cp3 is not up"):
            await wait_to_join(
                KubeadmMachine("cp4", "127.0.0.1"),
                machines(cluster),
                credentials(cluster),
                wait_options=WaitOptions(timeout=6),
            )
        with pytest.raises(OperationError, match=r"cp3 is (still a learner|unknown: etcd does not respond)"):
            await remove_kubeadm_machine(removal(cluster, "cp2", timeout=6.0), credentials(cluster), lambda _: None)
    finally:
        cluster.faults.clear("cp3", None)
    await joins
