"""The health checks around the disruptions of a node, with simulated storage on all four nodes."""

from collections.abc import AsyncIterator
from dataclasses import replace

import pytest
import pytest_asyncio

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.config_change import stage_and_reboot, uncordon_node
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node_removal import run
from talos_stacks.lifecycle.workload.decision import Change
from talos_stacks.lifecycle.workload.spec import SKIP, Check, HealthChecks, WorkloadCheck
from talos_stacks.simulator.machine.storage import StorageLayout
from talos_stacks.simulator.settings import STORAGE_SYSTEMS
from tests.lifecycle.node.support import changed
from tests.lifecycle.node_removal.support import Removal
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab, bring_up, etcd, has_booted, running, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
ALL = HealthChecks(tuple(map(Check, STORAGE_SYSTEMS)), 60, has_schedulable_control_planes=True)
FAILING = HealthChecks((Check(api_version="example.net/v1", kind="Missing", expr="true"),), 60)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Lab]:
    async for lab in running(tmp_path_factory.mktemp("storage"), etcd()):
        lab.simulation.storage.layout = lambda: StorageLayout(frozenset(STORAGE_SYSTEMS), uses_control_planes=True)
        lab.simulation.storage.rebuild_seconds = 200
        await bring_up(lab)
        yield lab


@pytest.fixture(autouse=True)
def without_skip(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(SKIP, raising=False)


def is_rebuilt(lab: Lab) -> bool:
    return all(node.healthy_since is not None for node in lab.simulation.storage.nodes.values())


@pytest.mark.parametrize("preset", STORAGE_SYSTEMS)
async def test_upgrade_ends_only_after_the_rebuild(lab: Lab, preset: str) -> None:
    upgrade = TalosUpgrade(lab, "w1", health_checks=replace(ALL, checks=(Check(preset),)))
    await upgrade.run()
    assert upgrade.count("reboot") == 1 and is_rebuilt(lab)


async def test_workload_check_waits_for_the_simulated_database(lab: Lab) -> None:
    upgrade = TalosUpgrade(lab, "w1")
    node = upgrade.release.machine
    await until(lambda: is_rebuilt(lab), "the replicas")
    gate = NodeGates(
        upgrade.release.control_planes, lab.credentials(), WaitOptions(timeout=60), WorkloadCheck()
    ).recovery
    await gate.record(node, Change())
    assert gate.is_required(node)
    await upgrade.run()
    await gate.wait(node)
    assert is_rebuilt(lab)


async def test_next_update_waits_for_the_rebuild_that_an_interrupted_one_caused(lab: Lab) -> None:
    await TalosUpgrade(lab, "w1", health_checks=ALL).interrupt_at("node-uncordoned")
    assert not is_rebuilt(lab)
    second = TalosUpgrade(lab, "cp2", health_checks=ALL)
    await second.interrupt_at("node-cordoned")
    assert is_rebuilt(lab)
    await second.run()
    assert await second.leftovers() == []
    assert second.count("node-uncordoned") == 2  # The drain that was interrupted is checked again.
    assert all(entry["replicas"] - entry["healthy"] < 2 for entry in lab.events("redundancy"))


async def test_control_plane_without_workload_is_not_checked(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lab.simulation.storage, "layout", StorageLayout)
    upgrade = TalosUpgrade(lab, "cp3", health_checks=FAILING)
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version
    await until(lambda: is_rebuilt(lab), "the rebuild")


async def test_variable_skips_the_checks_and_volumes_detach_before_the_reboot(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    upgrade, attached = TalosUpgrade(lab, "w1", health_checks=FAILING), [[], ["pvc-1"]]

    async def volumes_to_detach(*_: object) -> list[str]:
        assert not upgrade.count("reboot")
        return attached.pop()

    monkeypatch.setenv(SKIP, "1")
    monkeypatch.setattr(kubernetes_node, "volumes_to_detach", volumes_to_detach)
    await stage_and_reboot(upgrade.release, changed(upgrade, "skipped"), lab.credentials(), upgrade.messages.append)
    await uncordon_node(upgrade.release, lab.credentials(), WaitOptions())
    assert not attached and any("waiting for its CSI volumes to detach" in line for line in upgrade.messages)
    assert any(f"because {SKIP} is set" in line for line in upgrade.messages)
    await until(lambda: has_booted(upgrade.machine), "the boot")


async def test_node_with_the_only_replica_of_a_detached_volume_is_not_erased(lab: Lab, monkeypatch) -> None:
    removal, rejected = Removal(lab, "w1"), "was not erased, because it has the last replica"
    lab.faults.set("w1", "detached-replica")
    with pytest.raises(OperationError, match=rejected):
        await removal.run()
    monkeypatch.setattr(run, "dead_after", lambda _: 0)
    await removal.machine.power_off()
    with pytest.raises(OperationError, match=rejected):
        await removal.run()
    assert await removal.has_node() and not removal.events("reset")
    lab.faults.clear("w1")
    await removal.machine.power_on()
    await until(lambda: has_booted(removal.machine), "the boot")


async def test_node_that_is_down_may_be_removed(lab: Lab) -> None:
    removal = Removal(lab, "w1", health_checks=FAILING)
    assert removal.machine.session
    await until(lambda: removal.machine.session.kubelet.joined, "the kubelet to join")
    removal.machine.session.kubelet.kill()
    await removal.run()
    assert any("its Node is not ready" in line for line in removal.messages)
    assert not await removal.has_node() and lab.events("violation") == []
