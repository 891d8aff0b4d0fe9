"""Machines without Talos go: asked through etcd's own API, switched off by their owner, whatever cuts it short.

The lab's control planes stand for kubeadm's here: their etcd is a real one, and nobody asks their machine API.
"""

import asyncio
import contextlib
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.clients.kubernetes import DrainError, Node
from talos_stacks.clients.talos import Client, Credentials, etcd
from talos_stacks.clients.talos.cluster import wait_member, wait_others, wait_to_join
from talos_stacks.clients.talos.errors import NotReady
from talos_stacks.clients.talos.kubeadm import Access
from talos_stacks.clients.talos.members import Etcd
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.kubeadm_removal.run import depart, is_back
from talos_stacks.lifecycle.kubeadm_removal.spec import Departure
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import KubeadmMachine, Machine
from talos_stacks.lifecycle.node_removal.run import end
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.provider import refresh as refreshing
from talos_stacks.lifecycle.snapshots.create import take
from talos_stacks.lifecycle.snapshots.keys import new_identity, recipient_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.machinery import client_certificate
from tests.lifecycle.clouds import cloud
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

PLANES = ("cp1", "cp2", "cp3")


def machines(lab: Lab) -> tuple[KubeadmMachine, ...]:
    return tuple(KubeadmMachine(name, lab.named(name).hardware.address) for name in PLANES)


def credentials(lab: Lab) -> Credentials:
    secrets, admin = lab.secrets, client_certificate(lab.secrets.os)
    pems = (pem.encode() for pair in (secrets.etcd, secrets.k8s) for pem in (pair.crt, pair.key))
    return Credentials(*(pem.encode() for pem in (secrets.os.crt, admin.crt, admin.key)), kubeadm=Access.of(*pems))


def departure(lab: Lab, name: str, **settings: Any) -> Departure:
    planes = machines(lab)
    machine = next(plane for plane in planes if plane.name == name)
    others = tuple(plane for plane in planes if plane != machine)
    given = {"successor": others[0], "timeout": 30.0, "drain_timeout": 5.0, "go_on_undrained": False, **settings}
    return Departure(machine, True, others, **given)


async def joins_again(lab: Lab, name: str) -> None:
    machine, voting = lab.named(name), len(lab.events("etcd-voting", name))
    machine.wipe()
    await machine.power_on()
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    await lab.apply(machine, lab.configuration(name, "controlplane", vip=True))
    await until(lambda: len(lab.events("etcd-voting", name)) > voting, "its vote")


async def test_the_members_are_known_without_a_machine_api(cluster: Lab) -> None:
    async with Patience().fleet(credentials(cluster)) as fleet:
        found = Etcd.of(await etcd.views(fleet, machines(cluster)))
        assert sorted(seat.name for seat in found.seats if seat.up) == list(PLANES)
        assert len(found.voters) == 3 and [*found.doubts()] == []
        assert sum(view.leads for view in found.views) == 1
        client = await fleet.client(machines(cluster)[0])
        snapshot = b"".join([piece async for piece in client.etcd_snapshot()])
        assert len(snapshot) % 512 == 32, "a database and its hash"


def without_talos(monkeypatch: pytest.MonkeyPatch) -> None:
    """No machine API answers, and the Nodes name another system."""
    connect = Client.__init__
    monkeypatch.setattr(Client, "__init__", lambda *given, **named: connect(*given, **named | {"port": 1}))
    monkeypatch.setattr(Node, "is_foreign", True)


async def test_nodes_that_will_keep_name_and_address_are_not_mistaken_for_the_old_machines(
    cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    without_talos(monkeypatch)
    old, who, patience = machines(cluster), credentials(cluster), Patience(timeout=20)
    new = [Machine(each.name, each.address) for each in old]
    await wait_others(new[0], new, who, patience=patience, leaving=old)
    place, recipients = Place("kept", tmp_path), [recipient_of(new_identity())]
    assert (await take("old", [*new, *old], who, place, recipients, patience=patience)).size


async def test_a_machine_that_has_its_address_back_is_seen_and_left_alone(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, who, said = Machine("cp3", cluster.named("cp3").hardware.address), credentials(cluster), list[str]()
    gone = departure(cluster, "cp3", successor=node)
    membership = Membership(node, True, machines(cluster), 30.0, 5.0, False, labels=(), reboot=True)
    assert await is_back(gone, who) is False, "the Node is that of its successor"
    without_talos(monkeypatch)
    assert await refreshing.membership(membership, who) == {"stage": "kubeadm"}
    await end(membership, who, said.append)
    assert "is left alone" in said[-1] and not cluster.events("etcd-left")
    assert await is_back(gone, who) is True


async def test_a_control_plane_is_switched_off_when_the_others_can_do_without_and_leaves_then(cluster: Lab) -> None:
    said: list[str] = []
    task = asyncio.create_task(depart(departure(cluster, "cp3"), credentials(cluster), said.append))
    await until(lambda: task.done() or any("it can go now: switch it off" in line for line in said), "the request")
    assert not cluster.events("etcd-left", "cp3"), "it is a member until it is off"
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    await cluster.named("cp3").power_off()
    with pytest.raises(NotReady, match=r"cp3 is not up.*etcdctl member remove"):
        await wait_to_join(
            KubeadmMachine("cp4", "127.0.0.1"), machines(cluster), credentials(cluster), patience=Patience(timeout=6)
        )
    await depart(departure(cluster, "cp3"), credentials(cluster), said.append)
    async with Patience().fleet(credentials(cluster)) as fleet:
        views = await etcd.views(fleet, machines(cluster))
    assert [view.name for view in views] == ["cp1", "cp2"], "who has gone is not counted any more"
    assert await is_back(departure(cluster, "cp3"), credentials(cluster)) is False
    await joins_again(cluster, "cp3")
    assert await is_back(departure(cluster, "cp3"), credentials(cluster)) is True


async def test_a_machine_that_is_a_server_is_stopped_by_the_program(
    cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    server, said, machine = "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11", list[str](), cluster.named("cp3")
    async with cloud(tmp_path, {server: machine}, lambda _: machine.power_off()) as (who, _):
        await depart(departure(cluster, "cp3", server=server), credentials(cluster), said.append, who)
    assert any("its server is being stopped" in line for line in said)
    assert not any("switch it off" in line for line in said)
    async with Patience().fleet(credentials(cluster)) as fleet:
        assert [view.name for view in await etcd.views(fleet, machines(cluster))] == ["cp1", "cp2"]
    await joins_again(cluster, "cp3")


async def test_a_machine_that_stays_on_is_named_and_nothing_is_taken_from_it(cluster: Lab) -> None:
    with pytest.raises(Refused, match=r"for it to be switched off; last seen: etcd answers; switch it off"):
        await depart(departure(cluster, "cp2", timeout=6.0), credentials(cluster), lambda _: None)
    async with Patience().fleet(credentials(cluster)) as fleet:
        assert len(Etcd.of(await etcd.views(fleet, machines(cluster))).voters) == 3


async def test_nobody_goes_beside_another_that_is_down(cluster: Lab) -> None:
    said: list[str] = []
    await cluster.named("cp1").power_off()
    with pytest.raises(Refused, match="cp1"):
        await depart(departure(cluster, "cp2", timeout=6.0), credentials(cluster), said.append)
    assert not any("switch it off" in line for line in said)
    await cluster.named("cp1").power_on()
    await until(lambda: (cluster.named("cp1").describe()["etcd"] or {}).get("healthy"), "its etcd")


async def test_a_machine_stays_until_its_successor_takes_pods(cluster: Lab) -> None:
    nobody = Machine("cp-9", "192.0.2.9")
    with pytest.raises(Refused, match=r"cp-9 .*waited .* for it to take pods; last seen: Kubernetes has no Node of it"):
        await depart(departure(cluster, "cp2", timeout=6.0, successor=nobody), credentials(cluster), lambda _: None)


async def test_pods_that_a_budget_holds_are_named_and_the_machine_takes_pods_again(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    leaving, said = departure(cluster, "cp2", timeout=10.0), list[str]()

    async def node() -> Node | None:
        async with Patience().fleet(credentials(cluster)) as fleet:
            return await MachineNode(leaving, fleet, Patience(report=said.append)).read()

    async def drain(*_: object, **__: object) -> None:
        assert (found := await node()) and found.unschedulable
        raise DrainError("cp2", 5, {"shop/database-0": "the disruption budget database needs 3 healthy pods"})

    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", drain)
    with pytest.raises(Refused, match=r"shop/database-0: the disruption budget database needs .*loosen their budget"):
        await depart(leaving, credentials(cluster), said.append)
    assert (found := await node()) and not found.unschedulable
    assert not any("switch it off" in line for line in said)


async def test_nobody_goes_while_the_new_member_stays_a_learner(cluster: Lab) -> None:
    await cluster.named("cp3").power_off()
    await depart(departure(cluster, "cp3"), credentials(cluster), lambda _: None)
    cluster.faults.set("cp3", "etcd-behind")
    added = len(cluster.events("etcd-member-added", "cp3"))
    joins = asyncio.create_task(joins_again(cluster, "cp3"))
    try:
        await until(lambda: len(cluster.events("etcd-member-added", "cp3")) > added, "a learner")
        new = Machine("cp3", cluster.named("cp3").hardware.address)
        with pytest.raises(NotReady, match=r"a learner that does not vote yet; .*logs etcd"):
            await wait_member(new, [new], credentials(cluster), patience=Patience(timeout=8))
        cluster.faults.set("cp3", "etcd-slow", stalls=1)
        with pytest.raises(NotReady, match=r"to be up and vote, before another one joins; last seen: cp3 is not up"):
            await wait_to_join(
                KubeadmMachine("cp4", "127.0.0.1"),
                machines(cluster),
                credentials(cluster),
                patience=Patience(timeout=6),
            )
        with pytest.raises(
            Refused, match=r"cp3 is (a learner that does not vote yet|unknown: its etcd does not answer)"
        ):
            await depart(departure(cluster, "cp2", timeout=6.0), credentials(cluster), lambda _: None)
    finally:
        cluster.faults.clear("cp3", None)
    await joins
