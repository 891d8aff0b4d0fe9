"""Upgrades against what Talos does unasked: it retries pulls, deletes images, drains, and skips staging."""

from dataclasses import replace
from functools import partialmethod
from typing import Any

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.polling import Patience, until_met, wait
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node import reboot as going_down
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.simulator.machine import Machine
from talos_stacks.simulator.machine.image_gc import GRACE_SWEEPS, ImageCollector
from tests.lifecycle.kubernetes_upgrade.test_spec import Way as KubernetesUpgrade
from tests.lifecycle.talos_upgrade.test_run import Way
from tests.lifecycle.test_stops import ends_well, held
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

HINT = r"check that the node can reach factory\.talos\.dev .*`talosctl -n [\d.]+ dmesg`"
UNATTENDED = "apiVersion: v1alpha1\nkind: UnattendedInstallConfig\nprovisioning: {diskSelector: {match: system_disk}}\n"


def shorten_pulls(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let pulls time out long before the simulator's retries end, and leave all other timeouts generous."""
    for name in ("pull", "pull_component"):

        def shortened(client: Client, call: Any, *arguments: Any, timeout: float) -> Any:
            return call(client, *arguments, timeout=0.5)

        monkeypatch.setattr(Client, name, partialmethod(shortened, getattr(Client, name)))


def collect_images(machine: Machine) -> None:
    """Delete the images that Talos deletes after an hour."""
    assert machine.session
    collector = ImageCollector(machine.session)
    for _ in range(GRACE_SWEEPS + 1):
        collector.sweep()


async def test_kubernetes_upgrade_names_the_unreachable_registry(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    upgrade = KubernetesUpgrade(cluster)
    cluster.faults.set("w1", "registry-unreachable")
    shorten_pulls(monkeypatch)
    with pytest.raises(Refused, match=r"w1 \(.*\): cannot pull .*: the pull timed out.* can reach ghcr\.io "):
        await upgrade.go()
    cluster.faults.clear("w1")
    assert upgrade.moves == []


async def test_kubelet_is_not_changed_after_its_image_was_deleted_and_cannot_be_pulled(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def an_hour_later(*_: object) -> None:
        collect_images(cluster.named("w1"))
        cluster.faults.set("w1", "image-missing")

    monkeypatch.setattr("talos_stacks.lifecycle.kubernetes_upgrade.run._Upgrade._change", an_hour_later)
    with pytest.raises(Refused, match=r"w1 \(.*\): cannot pull .*/kubelet:.*; its kubelet is unchanged"):
        await KubernetesUpgrade(cluster).go()
    cluster.faults.clear("w1")


@pytest.mark.parametrize("staged", [False, True])
async def test_unreachable_registry_is_named_before_the_drain(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, staged: bool
) -> None:
    way = Way(cluster, "w1", staged=staged)
    cluster.faults.set("w1", "registry-unreachable")
    with monkeypatch.context() as patch:
        shorten_pulls(patch)
        patch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", held)
        with pytest.raises(Refused, match=rf"w1 \(.*\): cannot pull {way.release.image}: the pull timed out.*{HINT}"):
            await way.go()
    cluster.faults.clear("w1")
    assert await way.left_on_the_node() == []


async def test_older_call_that_hangs_in_its_own_pull_names_the_registry(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    way = Way(cluster, "w1", staged=True)

    async def lose_registry(*_: object, **__: object) -> None:
        cluster.faults.set("w1", "registry-unreachable")

    def until_met_soon(machine: Any, look: Any, patience: Patience) -> Any:
        return until_met(machine, look, replace(patience, timeout=0.5))

    with monkeypatch.context() as patch:
        patch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", lose_registry)
        patch.setattr(going_down, "until_met", until_met_soon)
        with pytest.raises(Refused, match=rf"w1 \(.*\): did not accept the upgrade within .*{HINT}"):
            await way.go()
    assert "unschedulable" not in await way.left_on_the_node()
    cluster.faults.clear("w1")
    await ends_well(way)


@pytest.mark.parametrize(("step", "drains"), [("empty", 1), ("note", 2)], ids=["in the drain", "after the last pull"])
async def test_installer_that_talos_deletes_is_pulled_again(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, step: str, drains: int
) -> None:
    way, original = Way(cluster, "w1"), getattr(MachineNode, step)

    async def after_an_hour(node: MachineNode, *arguments: object) -> None:
        await original(node, *arguments)
        monkeypatch.undo()
        collect_images(way.machine)

    monkeypatch.setattr(MachineNode, step, after_an_hour)
    await ends_well(way)
    assert way.happened("image-deleted")
    assert sum("next: install" in line for line in way.said) == drains


@pytest.mark.parametrize(
    ("settings", "timeout"), [({}, 40), ({"drain_timeout": 0}, 340), ({"go_on_undrained": True}, 340)]
)
async def test_drain_by_talos_does_not_use_up_the_time_for_the_reboot(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, settings: dict[str, Any], timeout: int
) -> None:
    timeouts = []

    def timed_wait(*arguments: Any, patience: Patience) -> Any:
        timeouts.append(patience.timeout)
        return wait(*arguments, patience=patience)

    async def has_kernel_arguments(_: Client) -> bool:
        return True

    monkeypatch.setattr(Client, "passes_kernel_arguments", has_kernel_arguments)  # selects the older call
    monkeypatch.setattr(going_down, "wait", timed_wait)
    if settings:
        monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.drain", held)
    await ends_well(Way(cluster, "w1", **settings))
    assert timeouts == [timeout]


async def test_staged_upgrade_of_a_node_with_unattended_install_is_installed_before_the_reboot(cluster: Lab) -> None:
    machine = await cluster.in_maintenance("w2", 22, platform="nocloud", talos_version="v1.14.1")
    configuration = cluster.configuration("w2", "worker", "machine: {install: {$patch: delete}}\n", vip=True)
    await cluster.apply(machine, f"{configuration}---\n{UNATTENDED}")
    await until(lambda: machine.session and machine.session.kubelet.joined, "its Node")
    way = Way(cluster, "w2", staged=True)
    image = way.release.image.replace(way.version, "v1.14.2")
    way.version, way.release = "v1.14.2", replace(way.release, version="v1.14.2", image=image)
    await ends_well(way)
    assert way.happened("reboot") == 1
    assert any("rollout.staged does not apply" in line for line in way.said)
