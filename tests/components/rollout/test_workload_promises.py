"""The three promises of the workload check, through the hooks of an update. tests/search/workloads has more cases."""

import json
from functools import partial
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.components.rollout.workload_updates import reboot, rolling_reboot, update
from tests.lifecycle.node.outages import NEW_VERSION
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.machine import VERSION

pytestmark = pytest.mark.slow

SYSCTL = "machine: {sysctls: {vm.swappiness: '11'}}"
MISSPELLED_LABEL = "machine: {nodeLabels: {pool: wbe}}"
OTHER_REBOOT = "machine: {env: {SITE: south}}"


@pytest.fixture(autouse=True)
def _without_head_start(monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.scheduler.HEAD_START", 0.1)


def deploy(stack, workers, **kinds):
    memory = stack.deploy(workers=workers)
    memory.max_calls = 20_000
    return memory, *(memory.workloads.add(name, kind, one_per_node=False) for name, kind in kinds.items())


def with_change(memory):
    return [
        name for name, machine in memory.machines.items() if "north" in machine.config or machine.version != VERSION
    ]


def crash_with_change(memory, *apps, after=0.0, on=None):
    """Let the pods of some applications crash on each changed node, some seconds after their start."""

    def crashes(pod, started):
        node = pod["spec"]["nodeName"]
        is_hit = pod["metadata"]["labels"]["app"] in apps and node in with_change(memory) and node in (on or [node])
        return is_hit and memory.clock.now >= started + after

    memory.workloads.crashes = crashes


def rebooted(memory):
    return [step.split()[1] for step in memory.changes if step.startswith("Reboot")]


def records(memory):
    return sorted(memory.kubernetes.workload_records)


@pytest.mark.parametrize("kind", ["DaemonSet", "Deployment", "Database"])
async def test_late_crash_stops_the_rollout_and_its_repetition(stack, kind):
    memory = stack.deploy(workers=4)
    ingress = memory.workloads.add("ingress", kind, 4)
    for worker in memory.workers:
        memory[worker.name].boot_seconds = 1.2
    crash_with_change(memory, "ingress", after=1)
    stack.start_update(version=NEW_VERSION)
    assert "CrashLoopBackOff" in await update(stack, stack.upgrade, "w1", "w2", "w3", "w4")
    stack.start_update(version=NEW_VERSION)
    assert "was not changed" in await update(stack, stack.upgrade, "w3", "w4")
    assert memory.workloads.ready_on(ingress) == ["w3", "w4"]


async def change_then_crash(stack, kind="DaemonSet"):
    memory, shop = deploy(stack, 2, shop=kind)
    stack.start_update(NEEDS_REBOOT)
    await stack.apply_config("w1")
    assert records(memory) == []
    memory.workloads.crashes = lambda *_: True
    return memory, shop


@pytest.mark.parametrize("kind", ["DaemonSet", "StatefulSet"])
async def test_crash_after_the_last_node_fails_the_update_and_its_repetition(stack, kind):
    memory, _ = await change_then_crash(stack, kind)
    assert f"{kind} default/shop" in await update(stack, None)
    assert records(memory) == ["w1"]
    stack.start_update(NEEDS_REBOOT)
    assert f"{kind} default/shop" in await update(stack, None)


@pytest.mark.parametrize("kind", ["DaemonSet", "Deployment", "Database"])
async def test_edit_of_a_workload_that_has_come_back_does_not_end_its_check(stack, kind):
    memory, shop = await change_then_crash(stack, kind)
    memory.workloads.update(shop, **({"paused": False} if kind == "DaemonSet" else {"replicas": 3}))
    assert f"{kind} default/shop" in await update(stack, stack.apply_config, "w2")


async def test_batches_of_a_healthy_cluster_take_no_longer_with_the_check(stack):
    memory = stack.deploy(workers=4)
    memory.max_calls = 20_000
    memory.workloads.add("agent", "DaemonSet")
    for name in ("w1", "w3"):
        memory.workloads.label(name, pool="web")
    memory.workloads.add("shop", nodeSelector={"pool": "web"})  # w4 begins while its pod is down with w3.
    memory["w2"].boot_seconds = 0.8
    memory["w3"].boot_seconds = memory["w4"].boot_seconds = 1.5
    seconds = []
    for is_enabled in (True, False):
        stack.start_update(rollout={"workersAtOnce": 2, "workloadCheck": {"enabled": is_enabled}})
        for name in ("w2", "w4"):  # Each drain takes the same time in both runs.
            memory.kubernetes.add_pod(f"app-{name}", name)
        start = memory.clock.now
        await reboot(stack, "w1", "w2", "w3", "w4")
        seconds.append(memory.clock.now - start)
    assert seconds[0] <= seconds[1] + 0.01


async def break_database(stack, step, *patches, **options):
    """The database fails on changed nodes, and the other application works there."""
    memory, db, _ = deploy(stack, 2, db="Deployment", web="Deployment")
    crash_with_change(memory, "db")
    stack.start_update(*patches, **options)
    return memory, db, await update(stack, step, "w1", "w2")


@pytest.mark.parametrize("path", ["config", "upgrade"])
async def test_drain_keeps_the_last_pod_if_its_replacement_fails_on_a_changed_node(stack, path):
    step, patches, options = stack.apply_config, [NEEDS_REBOOT], {}
    if path == "upgrade":
        step, patches, options = stack.upgrade, [], {"version": NEW_VERSION}
    options["rollout"] = {"drain": {"timeout": 5}}
    memory, db, error = await break_database(stack, step, *patches, **options)
    assert "w2: the drain has stopped before the last ready pod of Deployment default/db" in error
    assert "on w1 fails: container app: CrashLoopBackOff" in error
    stack.start_update(*patches, **options)
    assert "w2 was not changed" in (error := await update(stack, step, "w2"))
    assert "revert the last change of w1" in error
    assert (with_change(memory), memory.workloads.ready_on(db), memory.kubernetes.cordoned) == (["w1"], ["w2"], [])


def deploy_pool(stack, workers, replicas):
    """Add an application that selects a label. A worker loses that label when it boots with a misspelled one."""
    memory = stack.deploy(workers=workers)
    memory.max_calls = 20_000
    names = [worker.name for worker in memory.workers]
    for name in names:
        memory.workloads.label(name, pool="web")
        memory.after(f"Reboot {name}", partial(relabel, memory, name), times=ALWAYS)
    return (
        memory,
        names,
        memory.workloads.add("shop", replicas=replicas, one_per_node=False, nodeSelector={"pool": "web"}),
    )


def relabel(memory, name):
    memory.workloads.label(name, pool="wbe" if "wbe" in memory[name].config else "web")


@pytest.mark.parametrize("replicas", [1, 2])
async def test_last_drain_keeps_the_application_if_the_change_has_made_the_other_nodes_unfit(stack, replicas):
    memory, names, shop = deploy_pool(stack, 2, replicas)
    counts, rollout = [], {"drain": {"timeout": 3}}
    memory.after("evict", lambda: counts.append(len(memory.workloads.ready_on(shop))), times=ALWAYS)
    for pending in (names, ["w2"]):  # The repetition does not know that w1 has changed.
        stack.start_update(NEEDS_REBOOT, MISSPELLED_LABEL, rollout=rollout)
        error = await update(stack, stack.apply_config, *pending)
        assert "w2: the drain has stopped before the last ready pod of Deployment default/shop" in error
        assert "correct the labels" in error
        assert (rebooted(memory), memory.workloads.ready_on(shop)) == (["w1"], ["w2"] * replicas)
    assert 0 not in counts
    stack.start_update(rollout=rollout)
    assert await update(stack, stack.apply_config, "w1") == ""
    assert (with_change(memory), records(memory)) == ([], [])


@pytest.mark.parametrize("replicas", [1, 2])
async def test_only_worker_changes_although_its_pods_have_nowhere_to_go(stack, replicas):
    memory, names, shop = deploy_pool(stack, 1, replicas)
    stack.start_update(NEEDS_REBOOT, "machine: {nodeLabels: {pool: web}}")
    assert await update(stack, stack.apply_config, *names) == ""
    assert (rebooted(memory), memory.workloads.ready_on(shop)) == (["w1"], ["w1"] * replicas)


async def test_skipped_check_lets_the_drain_evict_the_last_pod(stack, monkeypatch):
    memory, db = deploy(stack, 2, db="Deployment")
    crash_with_change(memory, "db")
    stack.start_update(NEEDS_REBOOT, rollout={"drain": {"timeout": 5}})
    await stack.apply_config("w1")
    assert "the drain has stopped" in await update(stack, stack.apply_config, "w2")
    memory.kubernetes.cordon("w1")
    memory.workloads.update(db, replicas=3)
    assert memory.workloads.ready_on(db) == ["w2", "w2"]
    memory.kubernetes.uncordon("w1")
    monkeypatch.setenv(SKIP, "1")
    stack.start_update(NEEDS_REBOOT, rollout={"drain": {"timeout": 5}})
    await stack.apply_config("w2")
    assert memory.workloads.ready_on(db) == []


async def test_drain_does_not_stop_for_a_replacement_that_is_only_slow(stack):
    memory, db = deploy(stack, 2, db="Deployment")
    stack.start_update(NEEDS_REBOOT, rollout={"drain": {"timeout": 3}, "workloadCheck": {"timeout": 20}})
    await stack.apply_config("w1")
    memory.workloads.start_seconds = 8
    assert await update(stack, stack.apply_config, "w2") == ""
    assert len(memory.workloads.ready_on(db)) == 2


async def test_drain_does_not_stop_for_a_node_that_has_yet_to_get_its_config(stack):
    memory, db = deploy(stack, 2, db="Deployment")
    memory.workloads.crashes = lambda pod, _: pod["spec"]["nodeName"] in set(with_change(memory)) - configured
    configured = set()
    stack.start_update(SYSCTL, version=NEW_VERSION, rollout={"drain": {"timeout": 3}})
    for name in ("w1", "w2"):
        await stack.upgrade(name)
    configured.update(("w1", "w2"))
    assert await update(stack, stack.apply_config, "w1", "w2") == ""
    assert len(memory.workloads.ready_on(db)) == 2


async def strand_single_pod(stack, workers=2):
    """The pod leaves each node before its change, and the last drain sends it to w1, where it fails."""
    memory = stack.deploy(workers=workers)
    memory.max_calls = 20_000
    names = [worker.name for worker in memory.workers]
    db = memory.workloads.add("db", replicas=1, nodeSelector={"db": "yes"})
    memory.workloads.add("web", replicas=workers)
    for name in (names[-1], "w1"):
        memory.workloads.label(name, db="yes")
        memory.workloads.reconcile()
    crash_with_change(memory, "db")
    stack.start_update(NEEDS_REBOOT)
    assert "on w1 fails" in await update(stack, stack.apply_config, *names)
    assert (with_change(memory), records(memory)) == (names, [names[-1]])
    memory.changes.clear()
    return memory, db, names


async def test_revert_starts_with_the_node_on_which_pods_are_stuck(stack):
    memory, db, names = await strand_single_pod(stack, 3)
    stack.start_update()
    assert await update(stack, stack.apply_config, *reversed(names)) == ""
    assert rebooted(memory) == ["w1", "w3", "w2"]
    assert (with_change(memory), len(memory.workloads.ready_on(db)), records(memory)) == ([], 1, [])


async def test_revert_reaches_every_changed_node_although_it_repairs_nothing(stack):
    memory, _, names = await strand_single_pod(stack, 3)
    memory.workloads.crashes = lambda pod, _: pod["metadata"]["labels"]["app"] == "db"
    stack.start_update()
    assert "Deployment default/db" in await update(stack, stack.apply_config, *names)
    assert with_change(memory) == []


@pytest.mark.parametrize("keys", [(), ("steps", "hasHistory")], ids=["0.10", "0.11"])
async def test_revert_goes_through_with_a_record_of_an_earlier_release(stack, keys):
    memory, db, names = await strand_single_pod(stack)
    fields = json.loads(memory.kubernetes.workload_records.pop("w2")) | {"controlPlane": False, "hasHistory": True}
    released = {key: fields[key] for key in ("name", "node", "machine", "controlPlane", "settings", "workloads", *keys)}
    memory.kubernetes.annotations("w2")["talos-stacks.dev/workloads"] = json.dumps(released)
    stack.start_update()
    assert await update(stack, stack.apply_config, *names) == ""
    assert (with_change(memory), len(memory.workloads.ready_on(db))) == ([], 1)


async def test_revert_continues_if_its_drain_sends_a_pod_to_a_node_that_is_not_reverted_yet(stack):
    memory, _, names = await strand_single_pod(stack, 3)
    start, crashes = memory.clock.now, memory.workloads.crashes
    memory.workloads.add("cache", replicas=3, one_per_node=False)
    memory.clock.advance(1)

    def also_new_pods(pod, started):
        return crashes(pod, started) or (started > start and pod["spec"]["nodeName"] in with_change(memory))

    memory.workloads.crashes = also_new_pods
    stack.start_update()
    assert await update(stack, stack.apply_config, *names) == ""
    assert (with_change(memory), records(memory)) == ([], [])


async def test_correction_that_does_harm_stops_and_so_does_its_repetition(stack):
    memory, _, _ = await strand_single_pod(stack, 3)
    memory.workloads.add("agent", "DaemonSet")
    crashes = memory.workloads.crashes
    memory.workloads.crashes = lambda pod, at: crashes(pod, at) or "south" in memory[pod["spec"]["nodeName"]].config
    for name, error in (("w1", "DaemonSet default/agent"), ("w2", "w2 was not changed")):
        stack.start_update(OTHER_REBOOT)
        assert error in await update(stack, stack.apply_config, name)
    assert rebooted(memory) == ["w1"]


async def test_changed_node_does_not_take_another_kind_of_step_while_pods_are_missing(stack):
    await strand_single_pod(stack, 3)
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    assert "w2 was not changed" in await update(stack, stack.upgrade, "w2")


async def test_control_plane_with_a_pod_of_the_missing_workload_waits_for_a_damaged_worker(stack):
    memory = stack.deploy(workers=1)
    memory.workloads.uses_control_planes = True
    shop = memory.workloads.add("shop")
    crash_with_change(memory, "shop")
    stack.start_update(NEEDS_REBOOT)
    assert await update(stack, stack.apply_config, "w1")
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    assert "cp1 was not changed" in await update(stack, stack.upgrade, "cp1")
    assert memory.workloads.ready_on(shop) == ["cp1"]


async def test_reboot_continues_after_the_node_whose_pod_was_slow(stack):
    memory, _ = deploy(stack, 2, agent="DaemonSet")
    memory.workloads.start_seconds = 10
    stack.start_update()
    first = rolling_reboot(stack)
    with pytest.raises(NotReady, match="is running but not ready"):
        await first.run(["w1", "w2"], AsyncMock())
    assert first.rebooted == ["w1"]
    with pytest.raises(NotReady, match="w2 was not changed"):
        await reboot(stack, "w2")


async def damage_w1(stack):
    memory, _ = deploy(stack, 2, agent="DaemonSet")
    crash_with_change(memory, "agent", on=["w1"])
    stack.start_update(NEEDS_REBOOT)
    assert await update(stack, stack.apply_config, "w1")
    return memory


async def test_pods_on_a_node_whose_kubelet_has_crashed_are_not_back(stack):
    memory = await damage_w1(stack)
    memory.workloads.crashes = lambda *_: False
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    memory["w1"].services["kubelet"] = ("Failed", False, "exit code 1")
    stack.start_update(NEEDS_REBOOT)
    assert "its kubelet has not been seen to work" in await update(stack, None)
    assert records(memory) == ["w1"]

    memory["w1"].services.clear()
    stack.start_update(NEEDS_REBOOT)
    assert await update(stack, None) == ""
    assert records(memory) == []


@pytest.mark.parametrize(
    ("is_dead", "is_held", "error"), [(True, False, "repair, hold or retire w1"), (False, True, ""), (True, True, "")]
)
async def test_update_without_a_step_fails_unless_the_damaged_node_is_held(stack, is_dead, is_held, error):
    memory = await damage_w1(stack)
    if is_dead:
        memory["w1"].power_off()
    stack.node_settings["w1"] = {"hold": is_held}
    stack.start_update(NEEDS_REBOOT)
    result = await update(stack, None)
    assert error in result if error else result == ""
    assert records(memory) == ["w1"]


@pytest.mark.parametrize("is_dead", [True, False])
async def test_held_node_that_is_down_blocks_no_other(stack, is_dead):
    memory = await damage_w1(stack)
    memory["w1"].power_off() if is_dead else memory.kubernetes.set_ready("w1", False)
    stack.node_settings["w1"] = {"hold": True}
    stack.start_update(OTHER_REBOOT)
    assert await update(stack, stack.apply_config, "w2") == ""
    assert records(memory) == ["w1"]
