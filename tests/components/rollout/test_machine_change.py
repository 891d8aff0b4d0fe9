"""The hooks around a platform's change of a machine."""

import asyncio
from dataclasses import replace
from functools import partial
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.nodes.base import ProvisionedNode

from talos_stacks.clients.kubernetes import DrainError
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from tests.components.rollout.memory_stack import HEALTH_CHECKS, config_of
from tests.documents import document
from tests.memory_cluster.storage import Ceph

SHUTDOWN = ["cordon w1", "Shutdown w1", "update w1", "uncordon w1"]
POWER_CUT = ["cordon w1", "update w1", "uncordon w1"]
REBOOT = ["cordon w1", "Reboot w1", "uncordon w1"]
LIVE = {"powers_off": lambda _: False}


def answer(value):
    return AsyncMock(return_value=value)


@pytest.mark.parametrize(
    ("power", "steps"),
    [
        ({"is_kept_running": answer(False)}, SHUTDOWN),
        ({"is_running": None}, POWER_CUT),
        ({"is_kept_running": answer(True)}, POWER_CUT),
        ({"starts_stopped_machines": False, "is_running": answer(None)}, POWER_CUT),
        (LIVE | {"is_running": answer(False)}, ["update w1"]),
    ],
)
async def test_talos_is_shut_down_only_if_the_update_starts_the_machine_again(stack, power, steps):
    stack.deploy()
    stack.start_update(**power)
    await stack.change_machine("w1")
    assert stack.steps == steps
    assert stack.log["warn"] == []


async def test_provider_starts_only_once_the_platform_reports_the_machine_as_off(stack):
    stack.deploy()
    stack.start_update(is_running=answer(True))
    with pytest.raises(NotReady):
        await stack.change_machine("w1")
    assert "update w1" not in stack.steps


@pytest.mark.parametrize(
    "power", [{"check_update": AsyncMock(side_effect=pulumi.RunError("rejected"))}, {"is_running": answer(None)}]
)
async def test_node_is_not_drained_for_an_update_that_the_platform_may_not_make(stack, power):
    stack.deploy()
    stack.start_update(**power)
    with pytest.raises(pulumi.RunError):
        await stack.change_machine("w1")
    assert stack.steps == []


async def test_blocked_drain_keeps_the_machine_unchanged(stack):
    stack.deploy().kubernetes.protected.add("app-w1")
    stack.start_update(rollout={"drain": {"timeout": 1}})
    with pytest.raises(DrainError):
        await stack.change_machine("w1")
    assert stack.steps == ["cordon w1", "uncordon w1"]


@pytest.mark.parametrize("confirm_update", [None, AsyncMock(side_effect=pulumi.RunError("w1 has its old memory"))])
async def test_update_that_leaves_the_machine_off_or_unchanged_stops_the_rollout(stack, confirm_update):
    memory = stack.deploy(workers=2)
    stack.start_update(confirm_update=confirm_update)
    await stack.before_change("w1")
    if confirm_update:
        memory["w1"].boot()
    with pytest.raises(pulumi.RunError, match="w1"):
        await stack.after_change("w1")
    with pytest.raises(RolloutStopped):
        await stack.change_machine("w2")
    assert memory.kubernetes.cordoned == []


@pytest.mark.parametrize("is_off", [True, False])
async def test_failed_update_stops_the_rollout_and_names_a_machine_that_is_off(stack, is_off):
    memory = stack.deploy(workers=2)
    stack.start_update()
    await stack.before_change("w1")
    if not is_off:
        memory["w1"].boot()
    assert await stack.fail_change("w1") is False
    assert stack.has_warned("up --refresh") is is_off
    with pytest.raises(RolloutStopped):
        await stack.change_machine("w2")
    assert memory.kubernetes.cordoned == []


@pytest.mark.parametrize("operation", ["create", "delete"])
async def test_failed_creation_is_explained(stack, operation):
    stack.deploy()
    stack.start_update()
    assert await stack.fail_change("w1", operation) is False
    assert stack.has_warned("w1") is (operation == "create")


@pytest.mark.parametrize("rewires", [True, False])
async def test_node_that_a_slow_update_cuts_off_fails_and_names_a_new_network(stack, rewires):
    memory = stack.deploy()
    stack.start_update(rewires=lambda _: rewires, **LIVE)
    await stack.before_change("w1")
    stack.log["info"].clear()
    await asyncio.sleep(31)
    assert len(stack.log["info"]) == 1
    memory["w1"].is_reachable = False
    with pytest.raises(NotReady):
        await stack.after_change("w1")
    assert stack.has_warned("VLAN") is rewires


async def test_update_that_the_node_does_not_notice_passes_no_gate(stack):
    memory = stack.deploy()
    stack.start_update(is_unnoticed=lambda _: True)
    await stack.change_machine("cp1")
    assert memory.calls == []


@pytest.mark.parametrize("is_configured", [True, False])
async def test_machine_without_a_config_in_the_state_is_drained_if_it_has_one(stack, is_configured):
    memory = stack.deploy()
    stack.forget("w1")
    if not is_configured:
        memory["w1"].enter_maintenance()
    stack.start_update()
    await stack.change_machine("w1")
    assert stack.steps == (SHUTDOWN if is_configured else ["update w1"])


@pytest.mark.parametrize(("count", "name"), [(1, "w1"), (1, "cp1"), (3, "cp1")])
async def test_stopped_machine_must_become_healthy_unless_etcd_is_down_with_it(stack, count, name):
    memory = stack.deploy(count)
    memory[name].power_off()
    stack.start_update()
    await stack.before_change(name)
    memory[name].boot()
    memory[name].stage = Stage.BOOTING
    if (count, name) == (1, "cp1"):
        await stack.after_change(name)
        return
    with pytest.raises(NotReady):
        await stack.after_change(name)
    with pytest.raises(RolloutStopped):
        await stack.before_change(name)


async def test_only_control_plane_must_become_healthy_if_it_was_running(stack):
    memory = stack.deploy()
    stack.start_update()
    memory.after("Shutdown", partial(setattr, memory["cp1"], "unmet", ("services",)))
    with pytest.raises(NotReady):
        await stack.change_machine("cp1")
    assert stack.steps == ["cordon cp1", "Shutdown cp1", "update cp1", "uncordon cp1"]


@pytest.mark.parametrize("has_blank_machine", [False, True])
async def test_stopped_control_planes_start_without_quorum_and_are_awaited_after_the_last(stack, has_blank_machine):
    memory = stack.deploy(3)
    memory["cp1"].power_off()
    memory["cp2"].power_off()
    if has_blank_machine:
        stack.forget("cp3")
        memory["cp3"].power_off()
    memory["cp1"].is_partitioned = True
    stack.start_update(is_unnoticed=lambda args: args.name == "w1", **LIVE)
    await stack.change_machine("cp1")
    with pytest.raises(NotReady, match="cp1"):
        await stack.change_machine("cp2")
    await stack.change_machine("w1")
    assert stack.steps == ["update cp1", "update cp2", "update w1"]


@pytest.mark.parametrize("power", [{}, {"is_running": None}, {"is_running": answer(None)}])
async def test_silent_control_plane_that_may_run_does_not_skip_the_gates(stack, power):
    memory = stack.deploy(3)
    memory["cp1"].is_reachable = False
    memory["cp2"].is_reachable = False
    stack.start_update(**LIVE, **power)
    with pytest.raises(NotReady):
        await stack.change_machine("cp1")
    assert stack.steps == []


async def test_healthy_control_plane_does_not_skip_the_gates_whatever_the_platform_says(stack):
    memory = stack.deploy(3)
    memory["cp2"].is_reachable = False
    memory["cp3"].is_reachable = False
    stack.start_update(is_running=answer(False), **LIVE)
    with pytest.raises(NotReady):
        await stack.change_machine("cp1")
    assert stack.steps == []


async def test_larger_disk_costs_one_reboot_even_if_the_node_does_not_notice_the_update(stack):
    memory = stack.deploy()
    stack.resize_disk("w1")
    stack.start_update(is_unnoticed=lambda _: True, **LIVE)
    await stack.change_machine("w1")
    assert stack.steps == ["update w1", *REBOOT]
    memory.calls.clear()
    await stack.grow_volumes("w1")
    assert memory.calls == []


async def test_volume_that_has_grown_already_needs_no_reboot(stack):
    memory = stack.deploy()
    stack.resize_disk("w1")
    memory["w1"].resources["VolumeStatuses"]["EPHEMERAL"].size *= 2
    stack.start_update(**LIVE)
    await stack.grow_volumes("w1")
    assert memory.changes == []
    await stack.change_machine("w1")
    assert stack.steps == ["update w1"]


async def test_volume_that_does_not_grow_fails_the_update(stack):
    stack.deploy()
    stack.resize_disk("w1", grows=False)
    stack.start_update()
    with pytest.raises(pulumi.RunError, match="EPHEMERAL"):
        await stack.grow_volumes("w1")
    assert stack.steps == REBOOT


def run_talos_1_15(stack, *patches):
    stack.state.releases.update({name: it._replace(version="v1.15.0") for name, it in stack.state.releases.items()})
    stack.state.nodes["w1"] = replace(stack.state.nodes["w1"], text=config_of("worker", *patches))
    stack.start_update(version="v1.15.0", **LIVE)


@pytest.mark.parametrize("step", ["change_machine", "grow_volumes"])
async def test_volume_that_talos_grows_live_is_awaited_without_a_drain(stack, step):
    memory = stack.deploy()
    stack.resize_disk("w1", grows=False)
    run_talos_1_15(stack)
    assert stack.rollout.rebooting_to_grow == []
    volume = memory["w1"].resources["VolumeStatuses"]["EPHEMERAL"]
    asyncio.get_running_loop().call_later(1, setattr, volume, "size", 2 * volume.size)
    await getattr(stack, step)("w1")
    assert volume.size == 20 << 30 and stack.steps == (["update w1"] if step == "change_machine" else [])


async def test_volume_that_does_not_grow_live_names_the_reboot(stack):
    stack.deploy()
    stack.resize_disk("w1")
    run_talos_1_15(stack)
    with pytest.raises(pulumi.RunError, match=r"EPHEMERAL.*`talos-stacks reboot w1`"):
        await stack.grow_volumes("w1")
    assert stack.steps == []


async def test_encrypted_volume_still_grows_with_a_reboot(stack):
    stack.deploy()
    stack.resize_disk("w1")
    encryption = {"provider": "luks2", "keys": [{"slot": 0, "nodeID": {}}]}
    run_talos_1_15(stack, document("VolumeConfig", name="EPHEMERAL", encryption=encryption))
    assert stack.rollout.rebooting_to_grow == ["w1"]


async def test_reboot_for_a_volume_stays_in_the_drain_of_the_update(stack):
    Ceph(stack.deploy())
    stack.resize_disk("w1")
    stack.start_update(rollout=HEALTH_CHECKS)
    await stack.change_machine("w1")
    assert stack.steps == ["cordon w1", "Shutdown w1", "update w1", "Reboot w1", "uncordon w1"]


@pytest.mark.parametrize(("fails_after", "steps"), [("Version", []), ("Reboot", REBOOT)])
async def test_reboot_for_a_volume_waits_for_the_health_checks(stack, fails_after, steps):
    memory = stack.deploy()
    memory.after(fails_after, Ceph(memory).degrade)
    stack.resize_disk("w1")
    stack.start_update(rollout=HEALTH_CHECKS, **LIVE)
    with pytest.raises(OperationError, match="HEALTH_WARN"):
        await stack.change_machine("w1")
    assert stack.steps == ["update w1", *steps]


async def test_volumes_of_control_planes_grow_before_those_of_a_worker(stack):
    stack.deploy()
    stack.resize_disk("cp1")
    stack.resize_disk("w1")
    stack.start_update()
    await stack.grow_volumes("w1")
    assert stack.steps == ["cordon cp1", "Reboot cp1", "uncordon cp1", *REBOOT]


@pytest.mark.parametrize("disk_id", ["disk-1", None])
async def test_node_reboots_only_after_the_steps_of_its_disks_have_succeeded(stack, disk_id):
    async def resize():
        await asyncio.sleep(10)
        memory.changes.append("resize")

    memory = stack.deploy()
    stack.resize_disk("w1")
    stack.start_update()
    disk = Mock(pulumi.CustomResource, urn=Mock(future=answer("urn")), id=Mock(future=answer(disk_id)))
    component = Mock(pulumi.ComponentResource, urn=Mock(future=resize))
    stack.rollout.registry.machines["w1"] = ProvisionedNode("w1", memory["w1"].address, resources=(disk, component))
    await stack.grow_volumes("w1")
    assert stack.steps == ["resize", *(REBOOT if disk_id else [])]


@pytest.mark.parametrize("reason", ["--target", "maintenance mode"])
async def test_no_volume_grows_in_a_partial_update_or_on_a_reset_node(stack, monkeypatch, reason):
    memory = stack.deploy()
    stack.resize_disk("w1")
    if reason == "--target":
        monkeypatch.setenv("PULUMI_OPTION_TARGET", "urn")
    else:
        memory["w1"].enter_maintenance()
    stack.start_update()
    await stack.grow_volumes("w1")
    assert memory.changes == []


async def test_dead_retiring_node_is_removed_before_a_machine_changes(stack):
    stack.deploy(workers=2)["w2"].power_off()
    stack.node_settings["w2"] = {"retire": True}
    stack.start_update(**LIVE)
    await stack.change_machine("w1")
    assert stack.steps == ["delete nodes/w2", "update w1"]


async def test_live_change_keeps_the_cordon_of_an_interrupted_upgrade(stack):
    stack.deploy().kubernetes.cordon("w1", CORDON)
    stack.start_update(**LIVE)
    await stack.change_machine("w1")
    assert stack.steps == ["update w1"]
