"""Upgrades cope with what Talos does by itself: retrying pulls, deleting images, draining, and skipping staging."""

from dataclasses import replace
from typing import Any

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until, wait
from talos_stacks.lifecycle.node import reboot
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.simulator.machine.boot import GRACE_SWEEPS, ImageCollector
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.lifecycle.kubernetes_upgrade.support import KubernetesUpgrade
from tests.lifecycle.talos_upgrade.failures import assert_succeeds, blocked_drain
from tests.lifecycle.talos_upgrade.pulls import HINT, TIMEOUT, retry_pulls_silently, with_and_without_retries
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]


def collect_images(machine: SimulatedMachine) -> None:
    """Delete the images that Talos deletes after an hour."""
    assert machine.session
    collector = ImageCollector(machine.session)
    for _ in range(GRACE_SWEEPS + 1):
        collector.sweep()


async def test_kubernetes_upgrade_names_the_unreachable_registry(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    upgrade = KubernetesUpgrade(cluster)
    cluster.faults.set("w1", "registry-unreachable")
    retry_pulls_silently(monkeypatch)
    with pytest.raises(OperationError, match=rf"w1 \(.*\): cannot pull ghcr\.io/.*{TIMEOUT}"):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert upgrade.changes == []


async def test_kubelet_is_kept_if_its_deleted_image_cannot_be_pulled(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def an_hour_later(*_: object) -> None:
        collect_images(cluster.named("w1"))
        cluster.faults.set("w1", "image-missing")

    monkeypatch.setattr("talos_stacks.lifecycle.kubernetes_upgrade.run._Upgrade._change", an_hour_later)
    with pytest.raises(OperationError, match=r"w1 \(.*\): cannot pull .*/kubelet:.*; its kubelet is unchanged"):
        await KubernetesUpgrade(cluster).run()
    cluster.faults.clear("w1")


@with_and_without_retries
@pytest.mark.parametrize("staged", [False, True])
async def test_unreachable_registry_is_named_before_the_drain(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, keep_install_field, staged: bool, retries: bool
) -> None:
    if staged:
        await keep_install_field("w1")
    upgrade = TalosUpgrade(cluster, "w1", staged=staged)
    cluster.faults.set("w1", "registry-unreachable")
    with monkeypatch.context() as patch:
        if retries:
            retry_pulls_silently(patch)
        patch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", blocked_drain)
        with pytest.raises(OperationError, match=rf"w1 \(.*\): cannot pull {upgrade.release.image}: .*{TIMEOUT}"):
            await upgrade.run()
    cluster.faults.clear("w1")
    assert await upgrade.leftovers() == []


async def test_legacy_call_hanging_in_its_pull_names_the_registry(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, keep_install_field
) -> None:
    await keep_install_field("w1")
    upgrade = TalosUpgrade(cluster, "w1", staged=True)

    async def lose_registry(*_: object, **__: object) -> None:
        cluster.faults.set("w1", "registry-unreachable")

    def until_met_soon(machine: Any, probe: Any, wait_options: WaitOptions) -> Any:
        return poll_until(machine, probe, replace(wait_options, timeout=0.5))

    with monkeypatch.context() as patch:
        patch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", lose_registry)
        patch.setattr(reboot, "poll_until", until_met_soon)
        with pytest.raises(OperationError, match=rf"w1 \(.*\): did not accept the upgrade within .*{HINT}"):
            await upgrade.run()
    assert "unschedulable" not in await upgrade.leftovers()
    cluster.faults.clear("w1")
    await assert_succeeds(upgrade)


@pytest.mark.parametrize(
    ("step", "drains"),
    [(MachineNode.drain, 1), (MachineNode.set_marker, 2)],
    ids=["in the drain", "after the last pull"],
)
async def test_installer_that_talos_deletes_is_pulled_again(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, step: Any, drains: int
) -> None:
    upgrade = TalosUpgrade(cluster, "w1")

    async def after_an_hour(node: MachineNode, *arguments: object, **options: object) -> None:
        await step(node, *arguments, **options)
        monkeypatch.undo()
        collect_images(upgrade.machine)

    monkeypatch.setattr(MachineNode, step.__name__, after_an_hour)
    await assert_succeeds(upgrade)
    assert upgrade.count("image-deleted")
    assert sum("next: install" in line for line in upgrade.messages) == drains


@pytest.mark.parametrize(
    ("settings", "timeout"), [({}, 40), ({"drain_timeout": 0}, 340), ({"go_on_undrained": True}, 340)]
)
async def test_drain_by_talos_extends_the_reboot_timeout(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, settings: dict[str, Any], timeout: int
) -> None:
    timeouts = []

    def timed_wait(*arguments: Any, wait_options: WaitOptions) -> Any:
        timeouts.append(wait_options.timeout)
        return wait(*arguments, wait_options=wait_options)

    async def has_kernel_arguments(_: Client) -> bool:
        return True

    monkeypatch.setattr(Client, "passes_kernel_arguments", has_kernel_arguments)  # selects the legacy call
    monkeypatch.setattr(reboot, "wait", timed_wait)
    if settings:
        monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", blocked_drain)
    await assert_succeeds(TalosUpgrade(cluster, "w1", **settings))
    assert timeouts == [timeout]


async def test_unattended_install_config_disables_staging(cluster: Lab) -> None:
    upgrade = TalosUpgrade(cluster, "w1", staged=True)
    await assert_succeeds(upgrade)
    assert upgrade.count("reboot") == 1
    assert any("rollout.staged does not apply" in line for line in upgrade.messages)
