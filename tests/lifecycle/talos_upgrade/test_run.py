"""Upgrading Talos on one node of a simulated cluster, including failures and interruptions."""

import asyncio
import contextlib
from dataclasses import replace
from unittest.mock import patch

import pytest

from talos_stacks.clients import kubernetes
from talos_stacks.clients.talos import Client
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.nodes import ReleaseResource
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation, changed
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.lifecycle.stuck import stuck_on
from tests.lifecycle.talos_upgrade.samples import inputs
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import SCHEMATIC

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]


@pytest.mark.parametrize(("name", "mode"), [("w1", "kexec"), ("cp2", "powercycle")])
async def test_upgrade_installs_once_reboots_once_and_uncordons(cluster: Lab, name: str, mode: str) -> None:
    upgrade = TalosUpgrade(cluster, name, power_cycle=mode == "powercycle")
    await upgrade.run()
    assert cluster.events("reboot", name)[-1]["mode"] == mode
    assert upgrade.machine.version == upgrade.version
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (1, 1)
    assert await upgrade.leftovers() == []
    assert await refresh.release(upgrade.release.machine, upgrade.lab.credentials()) == {
        "version": upgrade.version,
        "schematic": SCHEMATIC,
    }


async def test_upgrade_reuses_one_kubernetes_client(cluster: Lab) -> None:
    with patch("talos_stacks.lifecycle.node.kubernetes_node.Client", wraps=kubernetes.Client) as client_class:
        await TalosUpgrade(cluster, "w1", "cp1").run()
    assert client_class.call_count == 1


async def test_refresh_detects_version_and_schematic_drift(cluster: Lab) -> None:
    upgrade, other = TalosUpgrade(cluster, "w1"), TalosUpgrade(cluster, "w1")
    await upgrade.run()
    live = await refresh.release(upgrade.release.machine, upgrade.lab.credentials())
    target = {"version": upgrade.version, "schematic": SCHEMATIC}
    assert changed(live, target) == []
    assert changed(live, {**target, "version": other.version}) == ["version"]
    assert changed(live, {**target, "schematic": "b" * 64}) == ["schematic"]


async def test_up_to_date_node_is_not_changed(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    await upgrade.run()
    calls = len(cluster.journal.entries)
    await upgrade.run()
    assert [entry for entry in cluster.journal.entries[calls:] if entry["event"] != "call"] == []


@pytest.mark.parametrize("event", ["installed", "reboot", "boot"])
async def test_interrupted_upgrade_resumes_without_repeating_steps(cluster: Lab, event: str) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    await upgrade.interrupt_at(event)
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (1, 1)
    assert await upgrade.leftovers() == []


async def test_orphaned_installer_is_awaited_not_restarted(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    task = asyncio.create_task(upgrade.run())
    with contextlib.ExitStack() as stack:
        await until(lambda: any("install the new version" in line for line in upgrade.messages), "the installation")
        session = upgrade.machine.session
        assert session
        await until(session.upgrading.locked, "the running installer")
        stack.enter_context(cluster.clock.paused())
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        assert not upgrade.count("installed")
        again = asyncio.create_task(upgrade.run())
        await until(lambda: any("the installer to finish" in line for line in upgrade.messages), "the wait for it")
    await again
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (1, 1)
    assert await upgrade.leftovers() == []


async def test_operators_cordon_is_kept(cluster: Lab) -> None:
    upgrade, nodes = TalosUpgrade(cluster, "w1"), (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version and await upgrade.leftovers() == ["unschedulable"]
    await nodes.patch("w1", {"spec": {"unschedulable": None}})


async def test_refresh_detects_upgrade_interrupted_after_the_reboot(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    control_planes = [{"node": node.name, "address": node.address} for node in upgrade.release.control_planes]
    target = inputs(node="w1", address=upgrade.release.machine.address, controlPlanes=control_planes)
    target |= {"version": upgrade.version, "schematic": SCHEMATIC}

    async def differs() -> list[str]:
        return changed({**target, **await ReleaseResource().read(target, Call(cluster.credentials, print))}, target)

    await upgrade.interrupt_at("reboot")
    await until(lambda: upgrade.count("kubelet-joined"), "the node to recover")
    assert await differs() == ["unfinished"]
    await upgrade.run()
    assert await differs() == []
    nodes = (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    live = await ReleaseResource().read(target, Call(cluster.credentials, print))
    await nodes.patch("w1", {"spec": {"unschedulable": None}})
    assert live["cordoned"] and changed({**target, **live}, target) == [], "an operator's cordon causes no diff"


async def test_staged_upgrade_is_installed_during_boot(cluster: Lab, keep_install_field) -> None:
    await keep_install_field("w1")
    upgrade = TalosUpgrade(cluster, "w1", staged=True)
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (1, 2)
    assert await upgrade.leftovers() == []


async def test_extra_kernel_arguments_select_the_legacy_call(cluster: Lab, keep_install_field) -> None:
    await keep_install_field("w1", extraKernelArgs=["quiet"], grubUseUKICmdline=False)
    upgrade = TalosUpgrade(cluster, "w1", power_cycle=True)
    await upgrade.run()
    assert "quiet" in upgrade.machine.entry.cmdline
    assert cluster.events("reboot", "w1")[-1]["mode"] == "powercycle"
    assert upgrade.machine.version == upgrade.version
    assert any("install and reboot in one call" in line for line in upgrade.messages)


async def test_failed_installer_leaves_the_node_unchanged(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    before = upgrade.machine.version
    cluster.faults.set("w1", "installer-fails", exit=9)
    expected = rf"the installer failed with exit code \d+: failed to install the boot loader; .* still runs {before};"
    with pytest.raises(OperationError, match=expected):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert (upgrade.count("reboot"), await upgrade.leftovers()) == (0, [])
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version


async def test_missing_image_fails_before_any_change(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    cluster.faults.set("w1", "image-missing")
    with pytest.raises(
        OperationError, match=rf"w1 \(.*\): image {upgrade.release.image} not found; check that the version"
    ):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert (upgrade.count("reboot"), await upgrade.leftovers()) == (0, [])
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version


async def test_pull_is_retried_after_a_dropped_connection(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    pull = Client.pull

    async def pull_with_first_call_dropped(client, image, **options):
        cluster.faults.set("w1", "drop", every=2)
        cluster.faults.should_drop("w1")  # counts one call, so the next one is dropped
        try:
            await pull(client, image, **options)
        finally:
            cluster.faults.clear("w1")

    with patch.object(Client, "pull", pull_with_first_call_dropped):
        await upgrade.run()
    pulls = [entry for entry in cluster.journal.entries[upgrade.since :] if entry.get("method") == "Pull"]
    assert [entry.get("lost", False) for entry in pulls] == [True, False] * 2  # before and after the drain
    assert (upgrade.machine.version, upgrade.count("installed")) == (upgrade.version, 1)


async def test_rollback_fails_the_upgrade_and_next_update_retries(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    before = upgrade.machine.version
    cluster.faults.set("w1", "rolls-back")
    with pytest.raises(OperationError, match=rf"rebooted into {before} instead of {upgrade.version}"):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert await upgrade.leftovers() == []
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version


async def test_unobserved_rollback_is_reported_and_retried(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    before = upgrade.machine.version
    cluster.faults.set("w1", "rolls-back")
    await upgrade.interrupt_at("reboot")
    await until(lambda: upgrade.count("turned-back"), "the rollback")
    cluster.faults.clear("w1")
    await upgrade.run()
    assert any(f"rebooted into {before} instead of" in line for line in upgrade.messages)
    assert upgrade.machine.version == upgrade.version and await upgrade.leftovers() == []


@pytest.mark.parametrize("staged", [False, True])
async def test_control_plane_is_not_installed_while_another_is_down(
    cluster: Lab, keep_install_field, staged: bool
) -> None:
    if staged:
        await keep_install_field("cp1")
    upgrade = TalosUpgrade(cluster, "cp1", timeout=6.0, staged=staged)
    other = cluster.named("cp3")
    await other.power_off()
    with (
        stuck_on("cp3 is not up"),
        pytest.raises(OperationError, match=r"cp1 \(.*\): .* quorum to allow the node to go down"),
    ):
        await upgrade.run()
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (0, 0), "a power failure would boot an installation"
    assert await upgrade.leftovers() == []
    await other.power_on()
    await until(lambda: other.session and other.session.etcd and other.session.etcd.healthy, "cp3 to recover")


async def test_installed_node_stays_uncordoned_until_quorum_allows_reboot(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "cp1")
    await upgrade.interrupt_at("installed")
    other = cluster.named("cp3")
    await other.power_off()
    again = upgrade.again()
    again.release = replace(upgrade.release, timeout=6.0)
    with stuck_on("cp3 is not up"), pytest.raises(OperationError, match="etcd quorum to allow the node to go down"):
        await again.run()
    assert "unschedulable" not in await upgrade.leftovers() and not upgrade.count("reboot")
    await other.power_on()
    await until(lambda: other.session and other.session.etcd and other.session.etcd.healthy, "cp3 to recover")
    await upgrade.run()
    assert (upgrade.count("installed"), upgrade.count("reboot")) == (1, 1)


async def test_upgrade_path_is_checked_against_the_running_version(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    running = upgrade.machine.version
    too_new = str(replace(DEFAULT_TALOS, minor=DEFAULT_TALOS.minor + 2, patch=0))
    release = TalosInstallation(**{**vars(upgrade.release), "version": too_new})
    with pytest.raises(
        OperationError,
        match=rf"w1 \(.*\): cannot install {too_new}: cannot skip a minor version: the node runs {running}",
    ):
        await upgrade_node(release, upgrade.lab.credentials(), upgrade.messages.append, adopt=False)
    assert await upgrade.leftovers() == []


async def test_node_in_maintenance_mode_is_adopted_not_upgraded(cluster: Lab) -> None:
    await cluster.in_maintenance("new", 31)
    upgrade = TalosUpgrade(cluster, "new")
    assert await upgrade_node(upgrade.release, upgrade.lab.credentials(), upgrade.messages.append, adopt=True) == {}
    with pytest.raises(OperationError, match="is in maintenance mode, because it was reset or reinstalled"):
        await upgrade.run()
    assert await refresh.release(upgrade.release.machine, upgrade.lab.credentials()) == {}


async def test_preinstalled_node_joins_first_and_is_upgraded_later(
    cluster: Lab,
) -> None:
    """As on a machine from an earlier cluster, where the first config does not run the installer."""
    earlier = str(replace(DEFAULT_TALOS, patch=0))
    await cluster.in_maintenance("used", 32, platform="nocloud", talos_version=earlier, schematic=SCHEMATIC)
    upgrade = TalosUpgrade(cluster, "used")
    live = await upgrade_node(upgrade.release, upgrade.lab.credentials(), upgrade.messages.append, adopt=True)
    assert live == {"version": earlier, "schematic": SCHEMATIC}
    assert changed(live, {"version": upgrade.version, "schematic": SCHEMATIC}) == ["version"]
    assert any(f"joins with {earlier}, which is already on its disk" in line for line in upgrade.messages)
    await cluster.apply(upgrade.machine, cluster.configuration("used", "worker", vip=True))
    await until(lambda: upgrade.count("kubelet-joined"), "the Node to register")
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version


async def test_refresh_of_unreachable_node_is_unknown(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    answer = await refresh.release(NodeRef("gone", f"{cluster.network}.99"), upgrade.lab.credentials())
    assert isinstance(answer, Unknown)
