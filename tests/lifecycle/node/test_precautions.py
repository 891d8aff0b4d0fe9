"""What stops an operation before it takes a node down, and what it does first."""

from functools import partial

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import ExtensionStatusSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.locks import cluster_lock
from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.lifecycle.node.outages import (
    every_operation,
    mark_upgrade,
    outage_of,
    raise_alarm,
    refusal,
    run,
    stall_kubernetes,
    steps,
)
from tests.memory_cluster.errors import HttpError, RpcError
from tests.memory_cluster.storage import add_replica, add_user_volume, set_drain_policy
from tests.reports import reported, request_report

every_erasure = pytest.mark.parametrize("operation", ["wipe", "removal", "rejoin"])
HAND_OVER = "EtcdForfeitLeadership cp1"


@pytest.mark.parametrize(
    ("operation", "after_drain"),
    [
        ("config", [HAND_OVER, "ApplyConfiguration cp1", "Reboot cp1"]),
        ("reboot", [HAND_OVER, "Reboot cp1"]),
        ("shutdown", [HAND_OVER, "Shutdown cp1"]),
        ("power cut", ["ServiceRestart cp1", HAND_OVER]),
        ("upgrade", ["Install cp1", HAND_OVER, "Reboot cp1", "uncordon cp1"]),
        ("staged upgrade", [HAND_OVER, "Upgrade cp1", "uncordon cp1"]),
        ("wipe", [HAND_OVER, "Reset cp1", "uncordon cp1"]),
        ("removal", [HAND_OVER, "Reset cp1", "delete nodes/cp1"]),
        ("rejoin", [HAND_OVER, "ServiceRestart cp1", "EtcdRemoveMemberByID cp2", "Reset cp1", "uncordon cp1"]),
    ],
)
async def test_control_plane_is_drained_and_hands_over_before_it_goes_down(memory, operation, after_drain):
    memory.kubernetes.add_pod("app", "cp1")
    memory.vip = "cp1"
    await run(memory, operation, "cp1")
    assert steps(memory) == ["cordon cp1", "evict app", *after_drain]
    assert memory.warnings == []


@every_operation
async def test_disruption_budget_keeps_the_node_up_and_uncordoned(memory, operation):
    memory["cp1"].unmet = ("staticPods",)  # It is the Node's readiness that counts, and not that of Talos.
    memory.kubernetes.add_pod("database", "cp1")
    memory.kubernetes.protected.add("database")
    assert "default/database" in await refusal(memory, operation, "cp1")
    assert steps(memory) == ["cordon cp1", "uncordon cp1"]


@every_operation
async def test_node_of_another_machine_is_not_drained(memory, operation):
    memory["cp1"].cluster_name = "staging"
    assert "staging" in await refusal(memory, operation, "cp1")
    assert steps(memory) == []


@every_operation
async def test_control_plane_is_not_drained_while_another_member_is_down(memory, operation):
    memory["cp3"].stop_etcd()
    assert "cp3" in await refusal(memory, operation, "cp1", timeout=0.2)
    assert steps(memory) == []


@every_operation
async def test_member_that_fails_during_the_drain_keeps_the_node_up(memory, operation):
    memory.after("cordon", memory["cp3"].stop_etcd)
    assert "cp3" in await refusal(memory, operation, "cp1", timeout=0.2)
    assert steps(memory) == ["cordon cp1", "uncordon cp1"]


@pytest.mark.parametrize("operation", ["reboot", "shutdown", "removal"])
async def test_control_plane_stays_up_while_another_holds_the_quorum_lock(memory, operation):
    with cluster_lock(memory.credentials):
        await refusal(memory, operation, "cp1")
    assert steps(memory) == ["cordon cp1", "uncordon cp1"]


async def test_quorum_is_checked_after_the_wait_for_the_lock(memory):
    with cluster_lock(memory.credentials) as lock:
        memory.clock.later(0.5, memory["cp3"].stop_etcd)
        memory.clock.later(0.5, lock.release)
        assert "cp3" in await refusal(memory, "reboot", "cp1")
    assert steps(memory) == ["cordon cp1", "uncordon cp1"]


async def test_quorum_lock_is_held_until_the_node_has_rebooted(memory):
    held = []

    def try_lock():
        try:
            with cluster_lock(memory.credentials):
                held.append(False)
        except TimeoutError:
            held.append(True)

    memory.after("Reboot", partial(memory.clock.later, 0.2, try_lock))
    await run(memory, "reboot", "cp1")
    try_lock()
    assert held == [True, False]


async def test_worker_needs_neither_quorum_nor_its_lock(memory):
    memory["cp3"].stop_etcd()
    with cluster_lock(memory.credentials):
        assert await run(memory, "reboot", "w1") == PriorState(was_ready=True, was_serving=True)
    assert steps(memory) == ["cordon w1", "evict app-w1", "Reboot w1"]
    assert not memory.requests("Etcd*")


async def test_removal_of_a_former_member_needs_no_quorum_lock(memory):
    memory.etcd.remove(memory["cp3"].member.id)
    with cluster_lock(memory.credentials):
        await run(memory, "removal", "cp3")
    assert steps(memory) == ["cordon cp3", "Reset cp3", "delete nodes/cp3"]


async def test_one_of_two_control_planes_reboots_only_if_the_loss_of_quorum_is_accepted(empty_memory):
    memory = empty_memory.populate(control_planes=2)
    assert "acceptQuorumLoss" in await refusal(memory, "reboot", "cp1")
    assert memory.changes == []
    await run(memory, "reboot", "cp1", accept_quorum_loss=True)
    assert "Reboot cp1" in memory.changes


async def test_only_control_plane_may_reboot_but_not_lose_its_data(empty_memory):
    memory = empty_memory.populate(control_planes=1)
    await refusal(memory, "rejoin", "cp1")
    await refusal(memory, "removal", "cp1")
    assert memory.changes == []
    await run(memory, "reboot", "cp1")
    assert steps(memory) == ["cordon cp1", "Reboot cp1"]


async def test_worker_is_not_asked_for_the_vip(memory):
    async with outage_of(memory, "w1") as outage:
        await outage.hand_off_vip()
    assert memory.calls == []


@pytest.mark.parametrize("is_registered", [True, False])
async def test_node_that_is_not_ready_goes_down_undrained_with_a_warning(memory, tmp_path, monkeypatch, is_registered):
    request_report(tmp_path, monkeypatch)
    memory.kubernetes.set_ready("w1", False)
    if not is_registered:
        del memory.kubernetes.nodes["w1"]
    assert await run(memory, "reboot", "w1") == PriorState(was_ready=True, was_serving=False)
    assert memory.changes == (["annotate w1", "Reboot w1"] if is_registered else ["Reboot w1"])
    assert len(memory.warnings) == 1
    assert list(reported().deviating) == ["w1"]


async def test_healthy_node_stays_up_without_kubernetes(memory):
    memory.fail("get nodes/w1", HttpError(403))
    await refusal(memory, "config", "w1")
    assert memory.changes == []


@pytest.mark.parametrize(("field", "value"), [("unmet", ("services",)), ("stage", Stage.BOOTING)])
async def test_unhealthy_control_plane_does_not_wait_long_for_kubernetes(memory, field, value):
    setattr(memory["cp3"], field, value)
    stall_kubernetes(memory)
    assert await run(memory, "config", "cp3", timeout=60) == PriorState()
    assert steps(memory) == ["EtcdForfeitLeadership cp3", "ApplyConfiguration cp3", "Reboot cp3"]
    assert len(memory.warnings) == 1


async def test_healthy_node_waits_for_kubernetes_to_drain_it(memory):
    stall_kubernetes(memory)
    await run(memory, "config", "w1", timeout=60)
    assert steps(memory)[:2] == ["cordon w1", "evict app-w1"]


async def test_node_without_a_machine_status_is_still_drained(memory):
    memory.fail("MachineStatuses w1", RpcError(Code.INTERNAL))
    assert await run(memory, "power cut", "w1") == PriorState(was_ready=False, was_serving=True)
    assert steps(memory) == ["cordon w1", "evict app-w1"]


async def test_unhealthy_node_is_not_removed_undrained_when_kubernetes_fails(memory):
    memory["w1"].unmet = ("services",)
    memory.fail("get nodes/w1", HttpError(403), skip=1, times=1)
    await refusal(memory, "removal", "w1")
    assert memory.changes == []


async def test_control_plane_goes_down_undrained_for_a_change_that_may_end_an_alarm(memory):
    raise_alarm(memory)
    assert await run(memory, "config", "cp1") == PriorState()
    assert steps(memory) == [HAND_OVER, "ApplyConfiguration cp1", "Reboot cp1"]
    assert "NOSPACE" in memory.warnings[0]


@pytest.mark.parametrize(("operation", "name"), [("upgrade", "cp1"), ("wipe", "cp1"), ("config", "w1")])
async def test_alarm_stops_a_change_that_cannot_end_it(memory, operation, name):
    raise_alarm(memory)
    assert "talos-stacks etcd status" in await refusal(memory, operation, name)
    assert memory.changes == []
    assert len(memory.requests("cordon")) == 1


@pytest.mark.parametrize("operation", ["config", "reboot", "wipe"])
@pytest.mark.parametrize(("boot", "unmet"), [(None, ("services",)), ("earlier", ())], ids=["unbooted", "ready"])
async def test_unfinished_upgrade_stops_a_reboot(memory, operation, boot, unmet):
    mark_upgrade(memory, "w1", boot=boot)
    memory["w1"].unmet = unmet
    assert "run `talos-stacks up` first" in await refusal(memory, operation, "w1")
    assert steps(memory) == []


@pytest.mark.parametrize(
    ("operation", "boot", "call", "warnings"),
    [("config", "earlier", "Reboot w1", 1), ("shutdown", None, "Shutdown w1", 1), ("removal", None, "Reset w1", 0)],
)
async def test_unfinished_upgrade_stops_no_repair(memory, operation, boot, call, warnings):
    mark_upgrade(memory, "w1", boot=boot)
    memory["w1"].unmet = ("services",)
    await run(memory, operation, "w1")
    assert call in memory.changes
    assert len(memory.warnings) == warnings


@every_erasure
async def test_last_replica_stops_an_erasure_before_the_drain(memory, operation):
    add_replica(memory, "cp1")
    assert "pvc-1" in await refusal(memory, operation, "cp1")
    assert steps(memory) == []


@every_erasure
async def test_replica_that_becomes_the_last_during_the_drain_stops_an_erasure(memory, operation):
    set_drain_policy(memory, "block-for-eviction")
    add_replica(memory, "cp1")
    add_replica(memory, "w2")
    memory.after("cordon", memory["w2"].power_off)
    assert "pvc-1" in await refusal(memory, operation, "cp1")
    assert steps(memory) == ["cordon cp1", "uncordon cp1"]


async def test_last_replica_may_move_only_if_the_node_is_drained(memory):
    set_drain_policy(memory, "block-for-eviction")
    add_replica(memory, "w1")
    memory.after("cordon", partial(add_replica, memory, "w2"))
    memory.kubernetes.set_ready("w1", False)
    assert "pvc-1" in await refusal(memory, "wipe", "w1")
    assert steps(memory) == []
    memory.kubernetes.set_ready("w1", True)
    await run(memory, "wipe", "w1")
    assert "Reset w1" in memory.changes


@pytest.mark.parametrize("node_name", ["w1.example.net", None])
async def test_last_replica_is_found_if_the_node_has_another_name_or_is_deleted(memory, node_name):
    node = memory.kubernetes.nodes.pop("w1")
    if node_name:
        memory.kubernetes.add("nodes", node | {"metadata": {"name": node_name}})
    add_replica(memory, node_name or "w1")
    assert "pvc-1" in await refusal(memory, "removal", "w1")
    assert memory.changes == []


async def test_last_replica_on_a_user_volume_stops_every_erasure_but_a_rejoin(memory):
    add_user_volume(memory["cp1"])
    add_replica(memory, "cp1", "/var/mnt/longhorn/")
    for operation in ("wipe", "removal"):
        assert "pvc-1" in await refusal(memory, operation, "cp1")
    await run(memory, "rejoin", "cp1")
    assert "Reset cp1" in memory.changes


@pytest.mark.parametrize(
    ("volume", "path"),
    [({"phase": "FAILED"}, "/var/mnt/longhorn"), ({"location": ""}, "/var/mnt/longhorn"), ({}, "/var/mnt/longhorn-2")],
    ids=["failed", "directory", "other path"],
)
async def test_last_replica_on_the_system_disk_stops_a_rejoin_despite_a_user_volume(memory, volume, path):
    add_user_volume(memory["cp1"], **volume)
    add_replica(memory, "cp1", path)
    assert "pvc-1" in await refusal(memory, "rejoin", "cp1")


async def test_last_replica_stops_no_reboot(memory):
    add_replica(memory, "w1")
    await run(memory, "reboot", "w1")
    assert "Reboot w1" in memory.changes


@pytest.mark.parametrize("has_alarm", [False, True])
async def test_only_a_rejoin_erases_a_node_whose_replicas_are_unknown(memory, has_alarm):
    if has_alarm:
        raise_alarm(memory)
    memory["cp2"].unmet = ("services",)
    memory.fail("get nodes/cp2", HttpError(403))
    await refusal(memory, "wipe", "cp2")
    assert steps(memory) == []
    await run(memory, "rejoin", "cp2")
    assert "Reset cp2" in memory.changes


async def test_node_that_can_run_longhorn_rejoins_without_kubernetes_only_on_request(memory, monkeypatch):
    memory["cp2"].unmet = ("services",)
    memory["cp2"].resources["ExtensionStatuses"] = {"0": ExtensionStatusSpec(metadata={"name": "iscsi-tools"})}
    memory.fail("get nodes/cp2", HttpError(403))
    assert f"set {SKIP}=1" in await refusal(memory, "rejoin", "cp2")
    assert steps(memory) == []
    monkeypatch.setenv(SKIP, "1")
    await run(memory, "rejoin", "cp2")
    assert "Reset cp2" in memory.changes


async def test_erasure_without_a_last_replica_does_not_depend_on_the_drain_policy(memory):
    memory.fail("list settings.longhorn.io", HttpError(403))
    await run(memory, "removal", "w1")
    assert "Reset w1" in memory.changes
