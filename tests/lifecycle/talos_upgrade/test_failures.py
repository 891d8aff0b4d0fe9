"""Failed Talos upgrades report the last observation and a hint, and succeed on a retry once the cause is fixed."""

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.errors import OperationError
from tests.lifecycle.stuck import stuck_on
from tests.lifecycle.talos_upgrade.failures import assert_succeeds, blocked_drain
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


async def test_full_disk_fails_the_installer_without_a_reboot(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    before = upgrade.machine.version
    cluster.faults.set("w1", "full-disk")
    expected = rf"w1 \(.*\): the installer failed with exit code \d+: .*no space left on device; .* still runs {before}"
    with pytest.raises(OperationError, match=expected):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert not upgrade.count("reboot")
    await assert_succeeds(upgrade)


async def test_node_that_never_comes_back_times_out(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1", timeout=6.0)
    cluster.faults.set("w1", "kexec-hangs")
    expected = (
        r"w1 \(.*\): waited \d+ s for the node to come back from its reboot; last seen: .*; check the node's console"
        r".*`rollout.rebootMode: powercycle`"
    )
    with pytest.raises(OperationError, match=expected):
        await upgrade.run()
    cluster.faults.clear("w1")
    await upgrade.machine.power_off()
    await upgrade.machine.power_on()
    await assert_succeeds(upgrade.again())


async def test_node_that_hangs_while_booting_times_out(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "cp2", timeout=8.0)
    cluster.faults.set("cp2", "hangs", stage=1)
    expected = r"cp2 \(.*\): waited \d+ s for the node to be running and ready; last seen: the machine stage is booting"
    with pytest.raises(OperationError, match=expected):
        await upgrade.run()
    cluster.faults.clear("cp2")
    await assert_succeeds(upgrade.again())


async def test_lagging_learner_blocks_upgrading_another_control_plane(cluster: Lab) -> None:
    """The other control plane is not installed either."""
    upgrade, behind = TalosUpgrade(cluster, "cp2", timeout=6.0), cluster.named("cp3")
    for fault in ("etcd-lost", "etcd-behind"):
        cluster.faults.set("cp3", fault)
    added = len(cluster.events("etcd-member-added", "cp3"))
    await behind.power_off()
    await behind.power_on()
    await until(lambda: len(cluster.events("etcd-member-added", "cp3")) > added, "cp3 to rejoin")
    expected = (
        r"cp2 \(.*\): waited \d+ s for etcd quorum to allow the node to go down; last seen: .*cp3 is still a"
        r" learner.*if it does not catch up, rejoin it with `talos-stacks etcd rejoin"
    )
    with stuck_on("cp3 is still a learner"), pytest.raises(OperationError, match=expected):
        await upgrade.run()
    assert not upgrade.count("installed") and await upgrade.leftovers() == []
    cluster.faults.clear("cp3")
    await assert_succeeds(upgrade.again())


async def test_drain_timeout_fails_the_upgrade_and_uncordons(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    upgrade = TalosUpgrade(cluster, "w1")
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", blocked_drain)
    with pytest.raises(OperationError, match=r"w1: drain timed out after 5 s: default/web-1: Cannot evict pod as it"):
        await upgrade.run()
    assert not upgrade.count("installed")
    assert await upgrade.leftovers() == [], "the Node is uncordoned"
    monkeypatch.undo()
    await assert_succeeds(upgrade)


async def test_drain_timeout_is_tolerated_if_configured(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    upgrade = TalosUpgrade(cluster, "w1", go_on_undrained=True)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", blocked_drain)
    await assert_succeeds(upgrade)
    assert any("drain timed out" in line and "continuing anyway" in line for line in upgrade.messages)


async def test_control_plane_going_down_blocks_upgrading_another(cluster: Lab) -> None:
    """The other node's etcd is still healthy at that point."""
    upgrade, other = TalosUpgrade(cluster, "cp1", timeout=4.0), cluster.named("cp3")
    cluster.faults.set("cp3", "hangs", stage=8)
    async with Client(other.hardware.address, cluster.credentials()) as client:
        await client.upgrade(upgrade.release.image)
    expected = "cp3 is unknown: the node is rebooting or shutting down"
    with stuck_on(expected), pytest.raises(OperationError, match=expected):
        await upgrade.run()
    assert not upgrade.count("installed")
    cluster.faults.clear("cp3")
    await assert_succeeds(upgrade.again())
