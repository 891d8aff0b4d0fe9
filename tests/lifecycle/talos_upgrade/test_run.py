"""One machine on its way to another release: with what it says, whatever cuts the way short."""

import asyncio
import contextlib
import itertools
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider import refresh as refreshing
from talos_stacks.lifecycle.provider.resources.base import Call
from talos_stacks.lifecycle.provider.resources.release import ReleaseResource
from talos_stacks.lifecycle.talos_upgrade.run import bring
from talos_stacks.lifecycle.talos_upgrade.spec import Release, changed
from talos_stacks.simulator.machine import Machine as Simulated
from tests.lifecycle.kubernetes_upgrade.test_spec import api
from tests.lifecycle.releases import inputs
from tests.simulator.machine.lab import Lab, cut_short, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

SCHEMATIC = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
PLANES = ("cp1", "cp2", "cp3")
_patches = itertools.count(10)


class Way:
    """Another release for one machine of the cluster, which no test before had."""

    def __init__(self, lab: Lab, name: str, *planes: str, **settings: object) -> None:
        self.lab = lab
        planes = planes or PLANES
        self.machine: Simulated = lab.named(name)
        self.version = f"v1.13.{next(_patches)}"
        self.said: list[str] = []
        self.since = len(lab.journal.entries)
        image = f"factory.talos.dev/metal-installer/{SCHEMATIC}:{self.version}"
        given: dict[str, Any] = {
            "timeout": 40.0,
            "drain_timeout": 5.0,
            "go_on_undrained": False,
            "staged": False,
            **settings,
        }
        self.release = Release(
            self._known(name),
            name in planes,
            tuple(map(self._known, planes)),
            version=self.version,
            schematic=SCHEMATIC,
            image=image,
            accept_quorum_loss=False,
            **given,
        )

    def again(self) -> "Way":
        """The same way with more time."""
        found = Way(self.lab, self.machine.name)
        found.version, found.since = self.version, self.since
        found.release = replace(self.release, timeout=40.0)
        return found

    def _known(self, name: str) -> Machine:
        return Machine(name, self.lab.named(name).hardware.address)

    async def go(self) -> None:
        await bring(self.release, self.lab.credentials(), self.said.append, adopt=False)

    async def cut_short(self, event: str) -> None:
        """Go, and be interrupted as soon as the journal has the event."""
        await cut_short(self.go(), lambda: self.happened(event), event)

    def happened(self, event: str) -> int:
        """How often it happened to the machine since the way began."""
        entries = self.lab.journal.entries[self.since :]
        return sum(entry["event"] == event and entry["machine"] == self.machine.name for entry in entries)

    async def left_on_the_node(self) -> list[str]:
        node = await (await api(self.lab)).nodes.one(self.machine.name)
        assert node
        ours = [key for key in node["metadata"].get("annotations", {}) if key.startswith("talos-stacks.dev/")]
        return [*ours, *(["unschedulable"] if node["spec"].get("unschedulable") else [])]


@pytest.mark.parametrize("name", ["w1", "cp2"])
async def test_a_machine_is_installed_once_rebooted_once_and_left_as_it_was(cluster: Lab, name: str) -> None:
    way = Way(cluster, name)
    await way.go()
    assert way.machine.version == way.version
    assert (way.happened("installed"), way.happened("reboot")) == (1, 1)
    assert await way.left_on_the_node() == []
    assert await refreshing.release(way.release.machine, way.lab.credentials()) == {
        "version": way.version,
        "schematic": SCHEMATIC,
    }


async def test_the_whole_way_takes_one_client_of_kubernetes(cluster: Lab) -> None:
    with patch("talos_stacks.lifecycle.node.kubernetes_node.Client", wraps=kubeapi.Client) as made:
        await Way(cluster, "w1", "cp1").go()
    assert made.call_count == 1


async def test_what_somebody_made_it_run_is_seen_as_a_difference(cluster: Lab) -> None:
    way, other = Way(cluster, "w1"), Way(cluster, "w1")
    await way.go()
    found = await refreshing.release(way.release.machine, way.lab.credentials())
    wanted = {"version": way.version, "schematic": SCHEMATIC}
    assert changed(found, wanted) == []
    assert changed(found, {**wanted, "version": other.version}) == ["version"]
    assert changed(found, {**wanted, "schematic": "b" * 64}) == ["schematic"]


async def test_a_machine_that_runs_what_is_wanted_is_left_alone(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    await way.go()
    calls = len(cluster.journal.entries)
    await way.go()
    assert [entry for entry in cluster.journal.entries[calls:] if entry["event"] != "call"] == []


@pytest.mark.parametrize("event", ["installed", "reboot", "boot"])
async def test_a_way_that_was_cut_short_goes_on_where_the_machine_is(cluster: Lab, event: str) -> None:
    way = Way(cluster, "w1")
    await way.cut_short(event)
    await way.go()
    assert way.machine.version == way.version
    assert (way.happened("installed"), way.happened("reboot")) == (1, 1)
    assert await way.left_on_the_node() == []


async def test_an_installer_that_nobody_listens_to_any_more_is_waited_for_and_not_started_again(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    task = asyncio.create_task(way.go())
    with contextlib.ExitStack() as held:
        await until(lambda: any("install beside" in line for line in way.said), "the installation")
        session = way.machine.session
        assert session
        await until(session.upgrading.locked, "the installer at work")
        held.enter_context(cluster.clock.held())
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        assert not way.happened("installed")
        again = asyncio.create_task(way.go())
        await until(lambda: any("its installer to end" in line for line in way.said), "it to be waited for")
    await again
    assert (way.happened("installed"), way.happened("reboot")) == (1, 1)
    assert await way.left_on_the_node() == []


async def test_a_cordon_of_somebody_elses_stays(cluster: Lab) -> None:
    way, nodes = Way(cluster, "w1"), (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    await way.go()
    assert way.machine.version == way.version and await way.left_on_the_node() == ["unschedulable"]
    await nodes.patch("w1", {"spec": {"unschedulable": None}})


async def test_a_refresh_sees_the_cordon_of_a_killed_run_though_the_machine_runs_what_is_wanted(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    planes = [{"node": each.name, "address": each.address} for each in way.release.control_planes]
    wanted = inputs(node="w1", address=way.release.machine.address, controlPlanes=planes)
    wanted |= {"version": way.version, "schematic": SCHEMATIC}

    async def differs() -> list[str]:
        return changed({**wanted, **await ReleaseResource().read(wanted, Call(cluster.credentials, print))}, wanted)

    await way.cut_short("reboot")
    await until(lambda: way.happened("kubelet-joined"), "it to be back")
    assert await differs() == ["unfinished"]
    await way.go()
    assert await differs() == []
    nodes = (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    seen = await ReleaseResource().read(wanted, Call(cluster.credentials, print))
    await nodes.patch("w1", {"spec": {"unschedulable": None}})
    assert seen["cordoned"] and changed({**wanted, **seen}, wanted) == [], "that of a person is seen, and stays"


async def test_a_staged_upgrade_is_installed_by_the_boot(cluster: Lab) -> None:
    way = Way(cluster, "w1", staged=True)
    await way.go()
    assert way.machine.version == way.version
    assert way.happened("installed") == 1
    assert await way.left_on_the_node() == []


async def test_kernel_arguments_of_a_configuration_are_kept_by_the_older_call(cluster: Lab) -> None:
    arguments = "machine: {install: {extraKernelArgs: [quiet], grubUseUKICmdline: false}}\n"
    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker", arguments, vip=True))
    way = Way(cluster, "w1")
    await way.go()
    assert way.machine.version == way.version
    assert any("install and reboot in one call" in line for line in way.said)
    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker", vip=True))


async def test_an_installer_that_fails_leaves_the_machine_as_it_was(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    before = way.machine.version
    cluster.faults.set("w1", "installer-fails", exit=9)
    with pytest.raises(Refused, match=rf"w1 \(.*\): the installer ended with exit code \d+: .*; it runs {before} as"):
        await way.go()
    cluster.faults.clear("w1")
    assert (way.happened("reboot"), await way.left_on_the_node()) == (0, [])
    await way.go()
    assert way.machine.version == way.version


async def test_an_image_that_is_not_there_is_named_and_nothing_is_changed(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    cluster.faults.set("w1", "image-missing")
    with pytest.raises(Refused, match=rf"w1 \(.*\): there is no image {way.release.image}: .*; see that the version"):
        await way.go()
    cluster.faults.clear("w1")
    assert (way.happened("reboot"), await way.left_on_the_node()) == (0, [])
    await way.go()
    assert way.machine.version == way.version


async def test_an_image_is_pulled_again_where_the_connection_breaks(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    pull = Client.pull

    async def pull_with_first_call_dropped(client, image, **options):
        cluster.faults.set("w1", "drop", every=2)
        cluster.faults.drops("w1")  # counts one call, so the next one is dropped
        try:
            await pull(client, image, **options)
        finally:
            cluster.faults.clear("w1")

    with patch.object(Client, "pull", pull_with_first_call_dropped):
        await way.go()
    pulls = [entry for entry in cluster.journal.entries[way.since :] if entry.get("method") == "Pull"]
    assert [entry.get("lost", False) for entry in pulls] == [True, False] * 2  # before and after the drain
    assert (way.machine.version, way.happened("installed")) == (way.version, 1)


async def test_a_machine_that_rolled_back_is_named_and_tried_again_by_the_next_run(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    before = way.machine.version
    cluster.faults.set("w1", "rolls-back")
    with pytest.raises(Refused, match=rf"came back from its reboot with {before} again, not with {way.version}"):
        await way.go()
    cluster.faults.clear("w1")
    assert await way.left_on_the_node() == []
    await way.go()
    assert way.machine.version == way.version


async def test_a_roll_back_that_nobody_saw_is_named_by_the_next_run_which_tries_again(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    before = way.machine.version
    cluster.faults.set("w1", "rolls-back")
    await way.cut_short("reboot")
    await until(lambda: way.happened("turned-back"), "the way back")
    cluster.faults.clear("w1")
    await way.go()
    assert any(f"came back from its reboot with {before} again" in line for line in way.said)
    assert way.machine.version == way.version and await way.left_on_the_node() == []


@pytest.mark.parametrize("staged", [False, True])
async def test_a_control_plane_is_not_even_installed_while_another_is_down(cluster: Lab, staged: bool) -> None:
    way = Way(cluster, "cp1", timeout=6.0, staged=staged)
    other = cluster.named("cp3")
    await other.power_off()
    with pytest.raises(Refused, match=r"cp1 \(.*\): .* a majority of etcd that lets it go down"):
        await way.go()
    assert (way.happened("installed"), way.happened("reboot")) == (0, 0), "the next power cut would boot it"
    assert await way.left_on_the_node() == []
    await other.power_on()
    await until(lambda: other.session and other.session.etcd and other.session.etcd.healthy, "cp3 is back")


async def test_what_was_installed_waits_for_the_quorum_and_takes_pods_meanwhile(cluster: Lab) -> None:
    way = Way(cluster, "cp1")
    await way.cut_short("installed")
    other = cluster.named("cp3")
    await other.power_off()
    again = way.again()
    again.release = replace(way.release, timeout=6.0)
    with pytest.raises(Refused, match="a majority of etcd that lets it go down"):
        await again.go()
    assert "unschedulable" not in await way.left_on_the_node() and not way.happened("reboot")
    await other.power_on()
    await until(lambda: other.session and other.session.etcd and other.session.etcd.healthy, "cp3 is back")
    await way.go()
    assert (way.happened("installed"), way.happened("reboot")) == (1, 1)


async def test_a_step_that_talos_does_not_take_is_refused_on_what_the_machine_runs(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    release = Release(**{**vars(way.release), "version": "v1.15.0"})
    with pytest.raises(
        Refused, match=r"w1 \(.*\): cannot be given v1\.15\.0: it runs v1\.13\.\d+, and goes up one minor"
    ):
        await bring(release, way.lab.credentials(), way.said.append, adopt=False)
    assert await way.left_on_the_node() == []


async def test_a_machine_in_maintenance_mode_is_adopted_and_not_upgraded(cluster: Lab) -> None:
    await cluster.in_maintenance("new", 31)
    way = Way(cluster, "new")
    assert await bring(way.release, way.lab.credentials(), way.said.append, adopt=True) == {}
    with pytest.raises(Refused, match="is in maintenance mode: it was reset or installed anew"):
        await way.go()
    assert await refreshing.release(way.release.machine, way.lab.credentials()) == {"stage": "maintenance"}


async def test_a_machine_with_another_talos_on_its_disk_joins_with_that_and_is_upgraded_by_the_next_run(
    cluster: Lab,
) -> None:
    """As one that was in a cluster before: a first configuration installs nothing beside it."""
    await cluster.in_maintenance("used", 32, platform="nocloud", talos_version="v1.13.1", schematic=SCHEMATIC)
    way = Way(cluster, "used")
    found = await bring(way.release, way.lab.credentials(), way.said.append, adopt=True)
    assert found == {"version": "v1.13.1", "schematic": SCHEMATIC}
    assert changed(found, {"version": way.version, "schematic": SCHEMATIC}) == ["version"]
    assert any("has v1.13.1 on its disk, and joins with that" in line for line in way.said)
    await cluster.apply(way.machine, cluster.configuration("used", "worker", vip=True))
    await until(lambda: way.happened("kubelet-joined"), "its Node")
    await way.go()
    assert way.machine.version == way.version


async def test_a_machine_that_does_not_answer_says_nothing(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    assert await refreshing.release(Machine("gone", f"{cluster.network}.99"), way.lab.credentials()) == {}
