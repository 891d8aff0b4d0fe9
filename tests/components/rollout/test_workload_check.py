"""Every path through the runner stops at the first node after which an application does not come back."""

import asyncio
from functools import partial

import pulumi
import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.components.rollout.workload_updates import errors_of, has_changed, reboot
from tests.lifecycle.node.outages import NEW_VERSION, run
from tests.lifecycle.workload.workloads import POOL, join_again
from tests.memory_cluster.calls import ALWAYS

pytestmark = pytest.mark.slow

SYSCTL = "machine: {sysctls: {vm.swappiness: '11'}}"
LABEL = "machine: {nodeLabels: {pool: web}}"


async def upgrade_and_apply(stack, name):
    await stack.upgrade(name)
    await stack.apply_config(name)


PATHS = {
    "config": (lambda stack, name: stack.apply_config(name), [SYSCTL], {}),
    "config that reboots": (lambda stack, name: stack.apply_config(name), [NEEDS_REBOOT], {}),
    "upgrade": (lambda stack, name: stack.upgrade(name), [], {"version": NEW_VERSION}),
    "shared drain": (upgrade_and_apply, [NEEDS_REBOOT], {"version": NEW_VERSION}),
    "VM change": (lambda stack, name: stack.change_machine(name), [], {}),
    "reboot": (reboot, [], {}),
}


@pytest.fixture(autouse=True)
def _without_head_start(monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.scheduler.HEAD_START", 0.1)


def deploy(stack, workers=2, kind="Deployment", **options):
    """Deploy an application with one pod on each worker, which it selects by a label."""
    memory = stack.deploy(workers=workers)
    for worker in memory.workers:
        memory.workloads.label(worker.name, **POOL)
    return memory, memory.workloads.add("shop", kind, workers, nodeSelector=POOL, **options)


def break_with_change(memory, name):
    for call in (f"ApplyConfiguration {name}", f"cordon {name}"):
        memory.after(call, lambda: memory.workloads.broken.update({name: "no network"}), times=ALWAYS)


@pytest.mark.parametrize("path", PATHS)
async def test_path_stops_at_the_first_node_and_so_does_its_repetition(stack, path):
    step, patches, options = PATHS[path]
    memory, shop = deploy(stack)
    break_with_change(memory, "w1")
    stack.start_update(*patches, **options)
    with pytest.raises(NotReady, match=r"w1 .* Deployment default/shop to have 2 ready pods"):
        await step(stack, "w1")
    assert memory.kubernetes.cordoned == []

    stack.start_update(*patches, **options)
    with pytest.raises(NotReady, match="w2 was not changed"):
        await step(stack, "w2")
    assert not has_changed(memory, "w2")
    assert memory.workloads.ready_on(shop) == ["w2"]


@pytest.mark.parametrize("path", PATHS)
async def test_pods_of_a_full_cluster_return_after_the_uncordon(stack, path):
    step, patches, options = PATHS[path]
    memory, shop = deploy(stack, one_per_node=False)
    memory.workloads.capacity = 1
    memory.workloads.start_seconds = 1
    stack.start_update(*patches, **options)
    await step(stack, "w1")
    assert memory.workloads.ready_on(shop) == ["w1", "w2"]
    assert "w1" not in memory.kubernetes.workload_records


async def test_single_node_reboots(stack):
    memory = stack.deploy(workers=0)
    memory.workloads.uses_control_planes = True
    shop = memory.workloads.add("shop", replicas=1)
    memory.workloads.start_seconds = 1
    stack.start_update()
    await reboot(stack, "cp1")
    assert memory.workloads.ready_on(shop) == ["cp1"]


async def test_parallel_batches_pass_although_no_pod_can_move(stack):
    memory, shop = deploy(stack, workers=6)
    memory["w2"].boot_seconds = memory["w3"].boot_seconds = 1.5
    memory.workloads.start_seconds = 0.5
    stack.start_update(rollout={"workersAtOnce": 2, "workloadCheck": {"timeout": 4}})
    await reboot(stack, *(worker.name for worker in memory.workers))
    assert len(memory.workloads.ready_on(shop)) == 6


async def test_no_node_begins_while_one_of_its_batch_waits(stack):
    memory, _ = deploy(stack, workers=4, kind="DaemonSet")
    break_with_change(memory, "w1")
    memory["w2"].boot_seconds = 1
    stack.start_update(rollout={"workersAtOnce": 2, "workloadCheck": {"timeout": 10}})
    with pytest.raises(NotReady, match="DaemonSet default/shop to have a ready pod on w1"):
        await reboot(stack, "w1", "w2", "w3", "w4")
    assert [has_changed(memory, name) for name in ("w2", "w3", "w4")] == [True, False, False]


async def damage(stack, name):
    stack.memory.workloads.label(name)
    stack.start_update()
    with pytest.raises(NotReady):
        await reboot(stack, name)
    stack.memory.changes.clear()


async def test_damaged_node_gets_its_repair_before_a_node_that_arrived_first(stack):
    memory, shop = deploy(stack)
    await damage(stack, "w2")
    memory.after("Reboot w2", lambda: memory.workloads.label("w2", **POOL))
    memory["w2"].stop_seconds = memory["w2"].boot_seconds = 0.9
    stack.start_update(NEEDS_REBOOT, rollout={"workloadCheck": {"timeout": 1}})
    first = asyncio.create_task(stack.apply_config("w1"))
    await asyncio.sleep(0.5)
    assert await errors_of(first, stack.apply_config("w2")) == []
    assert [step for step in stack.steps if step.startswith("Reboot")] == ["Reboot w2", "Reboot w1"]
    assert memory.workloads.ready_on(shop) == ["w1", "w2"]


async def strand_pod_on_w1(stack):
    """w1 passes its check, because its pod moves to w2. The drain of w2 sends one back, and stops for it."""
    memory, shop = deploy(stack, one_per_node=False)
    for name in ("w1", "w2"):
        memory.after(f"Reboot {name}", partial(memory.workloads.broken.update, {name: "no network"}))
    stack.start_update(NEEDS_REBOOT)
    await stack.apply_config("w1")
    assert "the drain has stopped" in (await errors_of(stack.apply_config("w2")))[0]
    return memory, shop


async def test_revert_reaches_the_node_on_which_the_pods_are_stuck(stack):
    memory, shop = await strand_pod_on_w1(stack)
    for name in ("w1", "w2"):
        memory.after(f"Reboot {name}", partial(memory.workloads.broken.pop, name))
    stack.start_update()
    assert await errors_of(stack.apply_config("w2"), stack.apply_config("w1")) == []
    await stack.rollout.workload.finish()
    assert len(memory.workloads.ready_on(shop)) == 2


async def test_node_with_a_stuck_pod_waits_if_it_also_has_one_that_works(stack):
    memory, shop = deploy(stack, one_per_node=False)
    memory.workloads.start_seconds = 100_000
    stack.start_update(NEEDS_REBOOT)
    assert await errors_of(stack.apply_config("w1"))
    assert [pod["spec"]["nodeName"] for pod in memory.workloads.pods_of(shop)] == ["w2", "w2"]
    stack.start_update(NEEDS_REBOOT)
    assert "w2 was not changed" in (await errors_of(stack.apply_config("w2")))[0]


async def test_repeated_update_without_a_step_fails_while_the_application_is_down(stack):
    await strand_pod_on_w1(stack)
    stack.start_update(NEEDS_REBOOT)
    with pytest.raises(pulumi.RunError, match=r"Deployment default/shop.*revert the last change of w1"):
        await stack.rollout.workload.finish()


async def test_earlier_damage_does_not_keep_an_update_from_its_retirement(stack):
    await strand_pod_on_w1(stack)
    stack.node_settings["w1"] = {"retire": True}
    stack.start_update(NEEDS_REBOOT)
    await stack.rollout.workload.finish()
    assert "w2" in stack.memory.kubernetes.workload_records


async def test_damaged_node_does_not_wait_for_earlier_zones(stack):
    deploy(stack)
    await damage(stack, "w2")
    stack.start_update(LABEL)
    assert [await stack.rollout.goes_first(node) for node in stack.topology.workers] == [False, True]


async def test_repair_on_another_node_goes_through_if_it_needs_no_reboot(stack):
    memory, _ = deploy(stack)
    await damage(stack, "w1")
    stack.start_update(LABEL)
    await stack.apply_config("w2")
    assert has_changed(memory, "w2")


async def test_control_plane_does_not_wait_for_a_damaged_worker_except_for_a_plain_reboot(stack):
    memory, _ = deploy(stack)
    await damage(stack, "w1")
    stack.start_update(NEEDS_REBOOT)
    with pytest.raises(NotReady, match="cp1 was not changed"):
        await reboot(stack, "cp1")
    await stack.apply_config("cp1")
    assert "Reboot cp1" in memory.changes


@pytest.mark.parametrize("repairs", [True, False])
async def test_pods_may_need_the_config_that_follows_the_upgrade(stack, repairs):
    memory, shop = deploy(stack)
    for name in ("w1", "w2"):
        memory.workloads.label(name)
    stack.start_update(SYSCTL, version=NEW_VERSION)

    async def update(name):
        await stack.upgrade(name)
        if repairs:
            memory.after(f"ApplyConfiguration {name}", lambda: memory.workloads.label(name, **POOL), skip=1)
        await stack.apply_config(name)

    errors = await errors_of(update("w1"), update("w2"))
    assert memory.workloads.ready_on(shop) == (["w1", "w2"] if repairs else ["w2"])
    assert len(errors) == (0 if repairs else 1)


async def test_update_fails_at_its_end_if_the_last_node_is_not_repaired(stack):
    deploy(stack)
    await damage(stack, "w2")
    stack.start_update(SYSCTL)
    await stack.apply_config("w2")
    with pytest.raises(pulumi.RunError, match="Deployment default/shop"):
        await stack.rollout.workload.finish()


async def test_update_fails_at_its_end_if_a_successor_does_not_run_its_daemon_sets(stack):
    memory, _ = deploy(stack, kind="DaemonSet")
    stack.start_update()
    await stack.rollout.goes_first(stack.topology.node("w2"))  # The update has read the Nodes before the removal.
    await run(memory, "removal", "w1")
    join_again(memory, "w1")
    memory.workloads.label("w1", **POOL)
    memory.workloads.broken["w1"] = "no network"
    await stack.rollout._gates.runner.run(NodeOperation(stack.topology.node("w1"), StepKind.JOIN))
    with pytest.raises(NotReady, match="w2 was not changed"):
        await stack.change_machine("w2")
    with pytest.raises(pulumi.RunError, match="DaemonSet default/shop to have a ready pod on w1"):
        await stack.rollout.workload.finish()


async def test_reboot_fails_at_its_end_if_the_damaged_node_is_not_repaired(stack):
    deploy(stack)
    await damage(stack, "w2")
    with pytest.raises(NotReady, match="Deployment default/shop"):
        await reboot(stack, "w2")


async def test_soak_catches_a_pod_that_fails_late(stack):
    memory, _ = deploy(stack)
    memory.clock.later(5, lambda: memory.workloads.broken.update(w1="no network"))
    stack.start_update(SYSCTL, rollout={"soak": 10})
    with pytest.raises(NotReady, match="Deployment default/shop"):
        await stack.apply_config("w1")


async def test_dead_worker_is_repaired_without_a_wait_for_its_pods(stack):
    memory, _ = deploy(stack)
    memory["w1"].power_off()
    memory.workloads.broken["w1"] = "no network"
    stack.start_update()
    await stack.change_machine("w1")
    assert memory["w1"].is_up


async def test_failed_drain_leaves_no_record(stack):
    memory, shop = deploy(stack)
    memory.kubernetes.protected.update(pod["metadata"]["name"] for pod in memory.workloads.pods_of(shop))
    stack.start_update(rollout={"drain": {"timeout": 2}})
    assert "drain timed out" in (await errors_of(reboot(stack, "w1")))[0]
    assert "w1" not in memory.kubernetes.workload_records


@pytest.mark.parametrize("setting", [{"enabled": False}, {"excludeNamespaces": ["default"]}, SKIP])
async def test_user_lets_the_rollout_continue(stack, setting, monkeypatch):
    memory, shop = deploy(stack)
    await damage(stack, "w1")
    memory.workloads.label("w2")
    if setting == SKIP:
        monkeypatch.setenv(SKIP, "1")
    stack.start_update(rollout={} if setting == SKIP else {"workloadCheck": setting})
    await reboot(stack, "w2")
    assert memory.workloads.ready_on(shop) == []
