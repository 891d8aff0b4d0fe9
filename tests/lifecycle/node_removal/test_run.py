"""The end of one machine after the other: a worker, control planes alive and dead, whatever cuts it short."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.quorum_lock import spare_vote
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.node_removal.run import end, end_name
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.provider import refresh as refreshing
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from talos_stacks.simulator.machine.services.etcd import Etcd
from tests.simulator.machine.lab import Lab, cut_short, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

PLANES = ("cp1", "cp2", "cp3")


class End:
    """The end of one machine of the cluster, which joins again afterwards."""

    def __init__(self, lab: Lab, name: str, **settings: object) -> None:
        self.lab = lab
        self.name = name
        self.machine = lab.named(name)
        self.said: list[str] = []
        self.since = len(lab.journal.entries)
        given: dict[str, Any] = {
            "timeout": 40.0,
            "drain_timeout": 5.0,
            "go_on_undrained": False,
            "labels": ("STATE", "EPHEMERAL"),
            "reboot": True,
            **settings,
        }
        planes = tuple(self._known(plane) for plane in PLANES)
        self.membership = Membership(self._known(name), name in PLANES, planes, **given)

    def _known(self, name: str) -> Machine:
        return Machine(name, self.lab.named(name).hardware.address)

    async def go(self) -> None:
        await end(self.membership, self.lab.credentials(), self.said.append)

    async def cut_short(self, event: str) -> None:
        """Go, and be interrupted as soon as the journal has the event."""
        await cut_short(self.go(), lambda: self.happened(event), event)

    def happened(self, event: str) -> list[dict[str, Any]]:
        return [entry for entry in self.lab.journal.entries[self.since :] if entry["event"] == event]

    def order(self) -> list[str]:
        """What happened of what matters, in order; ``etcd-left`` is noted by whoever saw it."""
        wanted = {"etcd-left", "reset"}
        return [entry["event"] for entry in self.lab.journal.entries[self.since :] if entry["event"] in wanted]

    def serves_when(self, event: str) -> list[bool]:
        """Return a list that gets, at each event of this kind, whether the machine's API server serves then."""
        found = list[bool]()

        def look(entry: dict[str, Any]) -> None:
            session = self.machine.session
            if entry["event"] == event and session and session.kubeapi:
                found.append(session.kubeapi.running)

        self.lab.journal.watch(look)
        return found

    async def node(self) -> dict[str, Any] | None:
        others = (self.lab.named(plane).session for plane in PLANES if plane != self.name)
        api = next(session.kubeapi for session in others if session and session.kubeapi)
        assert isinstance(api, KubeApi)
        return await api.nodes.one(self.name)

    async def has_a_node(self) -> bool:
        return await self.node() is not None

    async def joins_again(self) -> None:
        await until(lambda: self.machine.session and self.machine.session.stage == "maintenance", "maintenance")
        joined = len(self.lab.events("kubelet-joined", self.name))
        voting = len(self.lab.events("etcd-voting", self.name))
        role = "controlplane" if self.membership.is_control_plane else "worker"
        await self.lab.apply(self.machine, self.lab.configuration(self.name, role, vip=True))
        await until(lambda: len(self.lab.events("kubelet-joined", self.name)) > joined, "its Node")
        if self.membership.is_control_plane:
            await until(lambda: len(self.lab.events("etcd-voting", self.name)) > voting, "its vote")


@pytest.mark.parametrize(("name", "order"), [("w1", ["reset"]), ("cp3", ["reset", "etcd-left"])])
async def test_a_machine_leaves_in_the_safe_order_and_waits_in_maintenance(
    cluster: Lab, name: str, order: list[str]
) -> None:
    """A load balancer that asks /readyz is never led to an API server without etcd: that ends first."""
    ending = End(cluster, name)
    serves = ending.serves_when("etcd-left")
    await ending.go()
    assert ending.order() == order and not any(serves)
    assert ending.machine.session and ending.machine.session.stage == "maintenance"
    assert not await ending.has_a_node()
    assert await refreshing.membership(ending.membership, ending.lab.credentials()) == {"stage": "maintenance"}
    await ending.joins_again()
    assert await refreshing.membership(ending.membership, ending.lab.credentials()) == {}


@pytest.mark.parametrize("event", ["etcd-left", "reset", "boot"])
async def test_an_end_that_was_cut_short_goes_on_where_the_machine_is(cluster: Lab, event: str) -> None:
    ending = End(cluster, "cp2")
    await ending.cut_short(event)
    await ending.go()
    assert len(ending.happened("etcd-left")) == 1
    assert not await ending.has_a_node()
    await ending.joins_again()


async def test_a_control_plane_stays_while_the_program_lets_another_one_reboot(cluster: Lab) -> None:
    ending = End(cluster, "cp2")
    async with spare_vote(ending.membership.control_planes[0], cluster.credentials(), Patience()):
        leaves = asyncio.create_task(ending.go())
        await until(lambda: any("its turn" in line for line in ending.said), "it to wait")
        assert ending.order() == []
    await leaves
    await ending.joins_again()


async def test_a_call_that_is_cut_off_is_made_again(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    lost = []

    def cut_once(name: str) -> Callable[..., Any]:
        call = getattr(Client, name)

        async def cut(client: Client, *arguments: Any, **options: Any) -> Any:
            if name not in lost:
                lost.append(name)
                raise TalosError("cp3", Code.UNAVAILABLE, "it closed the connection during the call")
            return await call(client, *arguments, **options)

        return cut

    for name in ("forfeit_leadership", "reset"):
        monkeypatch.setattr(Client, name, cut_once(name))
    ending = End(cluster, "cp3")
    await ending.go()
    assert lost == ["forfeit_leadership", "reset"] and len(ending.happened("reset")) == 1
    assert not await ending.has_a_node()
    monkeypatch.undo()
    await ending.joins_again()


@pytest.mark.parametrize("lets_go", [False, True])
async def test_a_control_plane_that_came_back_because_etcd_was_busy_is_asked_again(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, lets_go: bool
) -> None:
    """Also where etcd has let it go all the same, and only the answer came too late."""
    leave, asked = Etcd.leave, list[Etcd]()

    async def busy_once(etcd: Etcd) -> None:
        asked.append(etcd)
        if len(asked) == 1:
            if lets_go:
                await leave(etcd)
            raise EtcdError("etcdserver: request timed out")
        await leave(etcd)

    monkeypatch.setattr(Etcd, "leave", busy_once)
    ending = End(cluster, "cp3")
    await ending.go()
    assert ending.happened("etcd-left") and len(ending.happened("reset")) == 2 and not await ending.has_a_node()
    await ending.joins_again()


async def test_a_control_plane_that_etcd_does_not_let_go_keeps_its_data_and_is_named(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def stays(_: Etcd) -> None:
        raise EtcdError("etcdserver: unhealthy cluster")

    monkeypatch.setattr(Etcd, "leave", stays)
    ending = End(cluster, "cp3")
    with pytest.raises(Refused, match=r"cp3 \(.*\): came back from its reset with its configuration"):
        await ending.go()
    monkeypatch.undo()
    node = await ending.node()
    assert not ending.happened("etcd-left") and node and not node["spec"].get("unschedulable")
    await ending.go()
    assert not await ending.has_a_node()
    await ending.joins_again()


async def test_a_machine_that_is_another_node_runs_on_and_loses_the_node_of_its_old_name_alone(cluster: Lab) -> None:
    ending = End(cluster, "w1")
    await end_name(ending.membership, ending.lab.credentials(), ending.said.append)
    assert await ending.has_a_node(), "it has no other name"
    joined = len(cluster.events("kubelet-joined", "w1"))
    named = cluster.configuration("w1", "worker", vip=True).replace("hostname: w1", "hostname: w2")
    await cluster.apply(ending.machine, named)
    await until(lambda: len(cluster.events("kubelet-joined", "w1")) > joined, "its second Node")
    await end_name(ending.membership, ending.lab.credentials(), ending.said.append)
    assert not await ending.has_a_node() and not ending.happened("reset") and not ending.happened("reboot")
    await cluster.apply(ending.machine, cluster.configuration("w1", "worker", vip=True))
    await until(lambda: len(cluster.events("kubelet-joined", "w1")) > joined + 1, "its Node")


async def test_a_dead_worker_is_told_and_its_node_deleted(cluster: Lab) -> None:
    ending = End(cluster, "w1", timeout=8.0)
    await ending.machine.power_off()
    await ending.go()
    assert any("is taken to be gone" in line for line in ending.said)
    assert not ending.happened("reset") and not await ending.has_a_node()
    cluster.named("w1").wipe()
    await ending.machine.power_on()
    await ending.joins_again()


async def test_a_dead_control_plane_is_removed_by_the_others_and_nobody_else_may_go_meanwhile(cluster: Lab) -> None:
    ending = End(cluster, "cp3", timeout=16.0)
    await ending.machine.power_off()
    other = End(cluster, "cp2", timeout=6.0)
    with pytest.raises(Refused, match="cp3"):
        await other.go()
    assert not other.happened("etcd-left") and not other.happened("reset")
    await ending.go()
    assert len(ending.happened("etcd-left")) == 1 and not await ending.has_a_node()
    cluster.named("cp3").wipe()
    await ending.machine.power_on()
    await ending.joins_again()


async def test_a_machine_that_only_this_side_cannot_reach_is_not_taken_to_be_gone(cluster: Lab) -> None:
    ending = End(cluster, "w1", timeout=6.0)
    cluster.faults.set("w1", "refuse")
    try:
        with pytest.raises(Refused, match="Kubernetes says that its Node is ready"):
            await ending.go()
        assert (
            await refreshing.membership(ending.membership, ending.lab.credentials(), patience=Patience(timeout=6))
            is None
        )
    finally:
        cluster.faults.clear("w1", "refuse")
    assert await ending.has_a_node()
