"""What stops the way of a machine: said with what was seen and what to do; once mended, the same ends well."""

import asyncio

import pytest

from talos_stacks.clients.kubernetes import DrainError
from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.talos_upgrade.observe import Observer
from tests.lifecycle.talos_upgrade.test_run import Way
from tests.simulator.machine.lab import Lab, until

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def ends_well(way: Way, times: int = 1) -> None:
    """The same command again, once everything is mended."""
    await way.go()
    assert way.machine.version == way.version
    assert way.happened("installed") == times
    assert await way.left_on_the_node() == []
    assert way.lab.events("violation") == []


async def test_a_full_disk(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    before = way.machine.version
    cluster.faults.set("w1", "full-disk")
    told = rf"w1 \(.*\): the installer ended with exit code \d+: .*no space left on device; it runs {before} as before"
    with pytest.raises(Refused, match=told):
        await way.go()
    cluster.faults.clear("w1")
    assert not way.happened("reboot")
    await ends_well(way)


async def test_a_connection_that_no_installation_survives(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """It costs one reboot, not one after the other."""
    way = Way(cluster, "w1")

    async def cut(client: Client, *_: object, **__: object) -> None:
        raise TalosError("w1", Code.UNAVAILABLE, "it closed the connection during the call")

    monkeypatch.setattr(Client, "install", cut)
    monkeypatch.setattr(Observer, "until_no_installer", lambda _: asyncio.sleep(0))
    with pytest.raises(
        Refused, match=r"w1 \(.*\): lost the connection to its installer twice, and after the first time"
    ):
        await way.go()
    assert way.happened("reboot") == 1 and "unschedulable" not in await way.left_on_the_node()
    monkeypatch.undo()
    await ends_well(way)


async def test_a_machine_that_never_comes_back(cluster: Lab) -> None:
    way = Way(cluster, "w1", timeout=6.0)
    cluster.faults.set("w1", "never-back")
    told = r"w1 \(.*\): waited \d+ s for it to be back from its reboot; last seen: .*; check on its console"
    with pytest.raises(Refused, match=told):
        await way.go()
    cluster.faults.clear("w1")
    await way.machine.power_off()
    await way.machine.power_on()
    await ends_well(way.again())


async def test_a_machine_that_stays_behind_in_its_boot(cluster: Lab) -> None:
    way = Way(cluster, "cp2", timeout=8.0)
    cluster.faults.set("cp2", "hangs", stage=1)
    told = r"cp2 \(.*\): waited \d+ s for it to run and be ready; last seen: it is booting"
    with pytest.raises(Refused, match=told):
        await way.go()
    cluster.faults.clear("cp2")
    await ends_well(way.again())


async def test_a_member_of_etcd_that_stays_behind(cluster: Lab) -> None:
    """Another control plane does not go down while it has no vote, and is not installed either."""
    way, behind = Way(cluster, "cp2", timeout=6.0), cluster.named("cp3")
    for fault in ("etcd-lost", "etcd-behind"):
        cluster.faults.set("cp3", fault)
    added = len(cluster.events("etcd-member-added", "cp3"))
    await behind.power_off()
    await behind.power_on()
    await until(lambda: len(cluster.events("etcd-member-added", "cp3")) > added, "it joins anew")
    told = (
        r"cp2 \(.*\): waited \d+ s for a majority of etcd that lets it go down; last seen: .*cp3 is a learner that does"
        r" not vote yet.*one that stays behind joins anew after `talosctl -n .* reset"
    )
    with pytest.raises(Refused, match=told):
        await way.go()
    assert not way.happened("installed") and await way.left_on_the_node() == []
    cluster.faults.clear("cp3")
    await ends_well(way.again())


HELD = DrainError("w1", 5, {"default/web-1": "Cannot evict pod as it would violate the pod's disruption budget."})


async def held(*_: object, **__: object) -> None:
    raise HELD


async def test_pods_that_do_not_go_in_time(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    way = Way(cluster, "w1")
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", held)
    with pytest.raises(Refused, match=r"w1: pods are still on it after 5 s: default/web-1: Cannot evict pod as it"):
        await way.go()
    assert not way.happened("installed")
    assert await way.left_on_the_node() == [], "it takes pods again"
    monkeypatch.undo()
    await ends_well(way)


async def test_pods_that_do_not_go_in_time_where_the_stack_file_goes_on(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    way = Way(cluster, "w1", go_on_undrained=True)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", held)
    await ends_well(way)
    assert any("pods are still on it" in line and "going on, as the stack file says" in line for line in way.said)


async def test_a_control_plane_that_somebody_else_is_taking_down(cluster: Lab) -> None:
    """Its etcd is still healthy."""
    way, other = Way(cluster, "cp1", timeout=4.0), cluster.named("cp3")
    cluster.faults.set("cp3", "hangs", stage=8)
    async with Client(other.hardware.address, cluster.credentials()) as client:
        await client.upgrade(way.release.image)
    with pytest.raises(Refused, match="cp3 is unknown: it is on its way down"):
        await way.go()
    assert not way.happened("installed")
    cluster.faults.clear("cp3")
    await ends_well(way.again())
