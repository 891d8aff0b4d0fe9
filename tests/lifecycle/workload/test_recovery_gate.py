"""Which workloads the gate waits for after a node's change, and what it remembers."""

import asyncio
import json
from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.workload import store
from talos_stacks.lifecycle.workload.decision import Change
from talos_stacks.lifecycle.workload.spec import SKIP, HealthChecks, WorkloadCheck
from tests.lifecycle.node.outages import raise_alarm
from tests.lifecycle.workload.workloads import (
    POOL,
    REBOOT,
    add_shop,
    break_network,
    change,
    damage,
    evict,
    failure,
    new_gate,
    new_gates,
)
from tests.memory_cluster.errors import HttpError, RpcError


def unlabel(memory):
    memory.workloads.label("w1")


def reboot(memory):
    memory["w1"].boot()


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "Database"])
async def test_ready_workloads_add_no_wait(memory, kind):
    add_shop(memory, kind)
    assert await change(memory, evict, reboot) == 0
    assert memory.lines == []


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Database"])
async def test_error_names_the_workload_the_pod_and_the_reason_of_the_scheduler(memory, kind):
    add_shop(memory, kind)
    message = await failure(memory, unlabel, evict)
    assert f"for {kind} default/shop to have 2 ready pods; last seen: it has 1; pod default/shop-" in message
    assert "is not scheduled: Unschedulable (0/2 nodes are available: 1 node(s) didn't match Pod's node" in message
    assert "preemption" not in message
    assert f"waiting for {kind} default/shop to have 2 ready pods" in memory.lines[0]


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
async def test_error_has_the_reason_of_the_kubelet(memory, kind):
    add_shop(memory, kind)
    assert "is Pending (FailedCreatePodSandBox: plugin type=flannel failed" in await failure(memory, break_network)


async def test_full_node_may_take_long_to_list_its_containers(memory):
    add_shop(memory)
    memory.before("Containers w1", lambda: asyncio.sleep(20))
    assert await change(memory, reboot, timeout=60) == 20


async def test_wait_ends_when_a_slow_pod_is_ready(memory):
    add_shop(memory)
    memory.workloads.start_seconds = 30
    assert 30 <= await change(memory, evict, timeout=60) < 36


@pytest.mark.parametrize(("kind", "replicas"), [("Deployment", 2), ("Deployment", 24), ("DaemonSet", 2)])
async def test_pod_counts_after_its_min_ready_seconds_even_if_they_exceed_the_timeout(memory, kind, replicas):
    add_shop(memory, kind, replicas=replicas, one_per_node=False)["spec"]["minReadySeconds"] = 30
    memory.clock.advance(60)
    assert await change(memory) == 0
    assert 30 <= await change(memory, evict, reboot, timeout=10) < 36


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
@pytest.mark.parametrize("effect", [reboot, break_network])
async def test_pod_that_is_only_reported_as_ready_does_not_count(memory, kind, effect):
    add_shop(memory, kind)
    memory.workloads.silent.add("w1")
    assert "is reported as ready, but its container app does not run" in await failure(memory, effect)


async def test_pod_on_a_node_that_is_not_ready_does_not_count(memory):
    add_shop(memory, "DaemonSet")
    assert "not ready" in await failure(memory, lambda _: memory.kubernetes.set_ready("w1", False))


async def test_stale_status_of_a_controller_does_not_count(memory):
    add_shop(memory)
    memory.workloads.is_manager_running = False
    assert "it has 1; no pod says why, so see `kubectl -n default describe deployment shop`" in await failure(
        memory, evict
    )


@pytest.mark.parametrize("is_silent", [True, False])
async def test_status_of_a_large_workload_is_corrected_by_the_pods_on_the_node(memory, is_silent):
    add_shop(memory, replicas=24, one_per_node=False)
    memory.workloads.is_manager_running = False
    memory.workloads.silent = {"w1"} if is_silent else set()
    assert "to have 24 ready pods; last seen: it has 12; pod default/shop-" in await failure(memory, break_network)


async def test_pending_pod_of_a_large_workload_is_named(memory):
    add_shop(memory, replicas=24, one_per_node=False)
    memory.workloads.capacity = 12
    assert "is not scheduled" in await failure(memory, unlabel, evict)


@pytest.mark.parametrize(
    ("call", "error"),
    [
        ("list pods", HttpError(500)),
        ("list pods", HttpError(403)),
        ("get deployments/shop", HttpError(503)),
        ("readyz", HttpError(500)),
        ("Containers w1", RpcError(Code.UNKNOWN, "the runtime is down")),
    ],
)
async def test_unanswered_query_has_not_passed(memory, call, error):
    add_shop(memory)
    assert "its workloads to come back" in await failure(memory, lambda _: memory.fail(call, error))


@pytest.mark.parametrize("status", [403, 500])
async def test_healthy_node_does_not_change_without_a_baseline(memory, status):
    memory.fail("list pods", HttpError(status))
    with pytest.raises((NotReady, OperationError)):
        await new_gate(memory).record(memory["w1"].ref, REBOOT)


@pytest.mark.parametrize("call", ["readyz", "list pods"])
async def test_repair_does_not_wait_for_kubernetes(memory, call):
    memory.fail(call, HttpError(500))
    await new_gate(memory).record(memory["w1"].ref, Change(is_repair=True))
    assert memory.clock.now == 0
    assert "skipping the workload check" in memory.warnings[0]


async def test_etcd_alarm_skips_the_check(memory):
    add_shop(memory)
    raise_alarm(memory)
    assert await change(memory, break_network) == 0
    assert "etcd has an alarm" in memory.warnings[0]


async def test_unhealthy_workload_only_has_to_be_as_healthy_as_before(memory):
    add_shop(memory, replicas=5)
    memory.workloads.add("crashing", nodeSelector={"no": "node"})
    assert await change(memory, evict) == 0


async def test_workload_without_a_ready_pod_on_the_node_is_ignored(memory):
    add_shop(memory)
    break_network(memory)
    assert await change(memory, lambda _: memory.workloads.broken.update(w2="down")) == 0


@pytest.mark.parametrize(("kind", "policy"), [("Job", "Never"), ("Job", "OnFailure"), ("Workflow", "Never")])
async def test_pods_that_may_end_are_ignored(memory, kind, policy):
    add_shop(memory, kind, restartPolicy=policy)
    assert await change(memory, unlabel, evict) == 0


@pytest.mark.parametrize("owner", ["", "ReplicaSet"])
async def test_pod_without_an_existing_controller_is_ignored(memory, owner):
    memory.kubernetes.objects["replicasets"] = {}
    pod = memory.kubernetes.add_pod("bare", "w1", owner)
    pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    for reference in pod["metadata"]["ownerReferences"]:
        reference["apiVersion"] = "apps/v1"
    assert await change(memory, evict) == 0


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Database"])
@pytest.mark.parametrize("edit", ["scale down", "scale to zero", "new revision", "deletion"])
async def test_edit_during_the_wait_ends_it(memory, kind, edit):
    shop, workloads = add_shop(memory, kind), memory.workloads

    def new_revision():
        workloads.update(shop, template={"spec": {}})
        for pod in workloads.pods_of(shop):
            del memory.kubernetes.pods[pod["metadata"]["name"]]

    edits = {
        "scale down": lambda: workloads.update(shop, replicas=1),
        "scale to zero": lambda: workloads.update(shop, replicas=0),
        "new revision": new_revision,
        "deletion": lambda: workloads.delete(shop),
    }
    memory.clock.later(1, edits[edit])
    assert 1 <= await change(memory, unlabel, evict) < 2


async def test_scale_up_during_the_change_requires_no_more_pods(memory):
    shop = add_shop(memory)
    assert await change(memory, evict, lambda _: memory.workloads.update(shop, replicas=9)) == 0


async def test_new_revision_that_does_not_come_back_fails(memory):
    shop = add_shop(memory)
    template = {"spec": {"nodeSelector": {"no": "node"}}}
    assert "it has 0" in await failure(memory, lambda _: memory.workloads.update(shop, template=template))


async def test_operator_that_states_no_count_needs_only_the_pods_that_it_has(memory):
    shop = add_shop(memory, "Database")
    shop["spec"]["size"] = shop["spec"].pop("replicas")
    assert await change(memory, unlabel, evict, lambda _: shop["spec"].update(size=1)) == 0
    shop["spec"]["size"] = 2
    memory.workloads.label("w1", **POOL)
    assert "is not scheduled" in await failure(memory, unlabel, evict)


async def test_short_lived_pod_of_an_operator_may_end(memory):
    shop = add_shop(memory, "Database")
    task = next(pod for pod in memory.workloads.pods_of(shop) if pod["spec"]["nodeName"] == "w2")
    task["spec"]["restartPolicy"] = "Never"
    memory.workloads.is_manager_running = False
    shop["status"] = {}
    assert await change(memory, lambda _: memory.kubernetes.pods.pop(task["metadata"]["name"])) == 0


async def test_unreadable_resource_of_an_operator_is_judged_by_its_pods(memory):
    add_shop(memory, "Database")
    memory.fail("get databases.example.net/shop", HttpError(500))
    assert await change(memory, evict) == 0
    assert memory.requests("get databases.example.net/shop")
    assert "Database" in await failure(memory, break_network)


@pytest.mark.parametrize(
    ("last_run", "running_for", "counts"), [(20, 1, False), (50, 55, False), (4, 600, True), (86400, 0, True)]
)
async def test_pod_between_two_crashes_does_not_count(memory, last_run, running_for, counts):
    def ago(seconds):
        return (datetime.now(UTC) - timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")

    def restart(_):
        terminated = {"startedAt": ago(running_for + 10 + last_run), "finishedAt": ago(running_for + 10)}
        states = {"lastState": {"terminated": terminated}, "state": {"running": {"startedAt": ago(running_for)}}}
        pod["status"]["containerStatuses"][0] |= states

    pod = next(pod for pod in memory.workloads.pods_of(add_shop(memory)) if pod["spec"]["nodeName"] == "w1")
    memory.workloads.silent.add("w1")
    if counts:
        assert await change(memory, restart) == 0
    else:
        assert "has just restarted after a short run" in await failure(memory, restart)


async def test_pods_of_an_operator_are_counted_across_pages(memory, monkeypatch):
    monkeypatch.setattr("talos_stacks.clients.kubernetes.controllers._PAGE", 2)
    add_shop(memory, "Database", replicas=5, one_per_node=False)
    assert await change(memory, evict) == 0
    assert "to have 5 ready pods" in await failure(memory, break_network)


@pytest.mark.parametrize("edit", ["label", "taint", "deletion"])
async def test_daemon_set_that_no_longer_wants_the_node_is_ignored(memory, edit):
    shop = add_shop(memory, "DaemonSet")
    taint = {"spec": {"taints": [{"key": "dedicated", "value": "db", "effect": "NoExecute"}]}}
    edits = {
        "label": unlabel,
        "taint": lambda _: memory.kubernetes.patch_node("w1", taint),
        "deletion": lambda _: memory.workloads.delete(shop),
    }
    assert await change(memory, break_network, edits[edit]) == 0


async def test_daemon_set_is_required_on_a_node_that_is_not_initialized(memory):
    add_shop(memory, "DaemonSet")
    taint = {"spec": {"taints": [{"key": "node.cloudprovider.kubernetes.io/uninitialized", "effect": "NoSchedule"}]}}
    message = await failure(memory, break_network, lambda _: memory.kubernetes.patch_node("w1", taint))
    assert "DaemonSet default/shop to have a ready pod on w1" in message


async def test_static_pod_has_to_be_ready_unless_the_config_drops_it(memory):
    pod = memory.kubernetes.add_pod("proxy-w1", "w1", "Node")
    ready = {"type": "Ready", "status": "True"}
    pod["status"]["conditions"] = [ready]
    assert "static Pod default/proxy-w1" in await failure(memory, lambda _: ready.update(status="False"))
    ready["status"] = "True"
    assert await change(memory, lambda _: memory.kubernetes.pods.pop("proxy-w1")) == 0


async def test_cluster_without_a_cni_is_not_checked(memory):
    add_shop(memory, "DaemonSet", hostNetwork=True)
    for name in memory.machines:
        memory.kubernetes.set_ready(name, False)
    assert await change(memory, reboot) == 0
    assert (memory.lines, memory.changes) == ([], [])


async def test_excluded_namespace_is_ignored(memory):
    add_shop(memory, namespace="ci")
    assert await change(memory, break_network, excluded_namespaces=("ci",)) == 0


async def test_disabled_or_skipped_check_makes_no_request(memory, monkeypatch):
    add_shop(memory)
    await change(memory, break_network, is_enabled=False)
    monkeypatch.setenv(SKIP, "1")
    await change(memory, break_network)
    assert memory.calls == []


async def test_nodes_of_a_batch_share_their_second_look(memory):
    add_shop(memory)
    gate = new_gate(memory)
    await gate.record(memory["w1"].ref, REBOOT)
    await gate.wait(memory["w1"].ref)
    await asyncio.gather(*(gate.must_wait(memory["w2"].ref, REBOOT) for _ in range(10)))
    assert len(memory.requests("list deployments")) == 2


async def test_second_look_that_gets_no_answer_has_not_passed(memory):
    add_shop(memory)
    gate = new_gate(memory)
    await gate.record(memory["w1"].ref, REBOOT)
    await gate.wait(memory["w1"].ref)
    memory.fail("list deployments", HttpError(500))
    with pytest.raises(NotReady, match="Kubernetes to list the workloads of the changed nodes"):
        await gate.must_wait(memory["w2"].ref, REBOOT)


@pytest.mark.parametrize("has_joined", [True, False])
async def test_pod_that_a_replacement_has_cost_is_not_held_against_an_earlier_node(memory, has_joined):
    add_shop(memory)
    gate = new_gate(memory)
    await gate.record(memory["w1"].ref, REBOOT)
    await gate.wait(memory["w1"].ref)
    memory.workloads.label("w2")
    evict(memory, "w2")
    if has_joined:
        gate.expect(memory["w2"].ref)
    assert await gate.must_wait(memory["cp1"].ref, REBOOT) is not has_joined


async def test_killed_wait_blocks_the_next_node_until_the_user_removes_the_record(memory):
    add_shop(memory)
    await damage(memory)
    with pytest.raises(NotReady, match=r"w2 was not changed.*revert the last change of w1"):
        await new_gates(memory).wait_for_turn(memory["w2"].ref, REBOOT)
    del memory.kubernetes.workload_records["w1"]
    assert not await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)


async def test_record_is_removed_once_the_workloads_are_back(memory):
    add_shop(memory)
    await damage(memory)
    assert await new_gate(memory).find_repair_order() == ({"w1"}, set())
    memory.workloads.broken.clear()
    assert await new_gate(memory).find_repair_order() == (set(), set())
    assert "w1" not in memory.kubernetes.workload_records


async def test_change_that_does_not_repair_the_damaged_node_keeps_its_record(memory):
    add_shop(memory)
    memory.workloads.add("agent", "DaemonSet")
    await damage(memory)
    gate = new_gate(memory)
    assert not await gate.must_wait(memory["w1"].ref, REBOOT)
    await gate.record(memory["w1"].ref, REBOOT)
    await gate.wait(memory["w1"].ref)
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    with pytest.raises(NotReady, match=r"DaemonSet default/agent.*also not back: Deployment default/shop"):
        await gate.finish(gate.changed)


async def test_only_the_same_settings_block_a_change_without_a_reboot(memory):
    add_shop(memory)
    await damage(memory, Change.live("machine.sysctls"))
    gate, w2 = new_gate(memory), memory["w2"].ref
    assert await gate.must_wait(w2, Change.live("machine.sysctls"))
    assert not await gate.must_wait(w2, Change.live("machine.nodeLabels"))


async def test_missing_pod_of_a_dead_node_blocks_the_others(memory):
    add_shop(memory)
    await damage(memory)
    memory["w1"].power_off()
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)


async def test_excluded_workload_and_daemon_set_of_a_dead_node_block_nothing(memory):
    add_shop(memory, "DaemonSet")
    await damage(memory)
    memory["w1"].power_off()
    assert not await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    memory["w1"].boot()
    assert await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)
    assert not await new_gate(memory, excluded_namespaces=("default",)).must_wait(memory["w2"].ref, REBOOT)


async def test_etcd_alarm_lets_a_control_plane_pass_a_damaged_node(memory):
    add_shop(memory)
    await damage(memory)
    raise_alarm(memory)
    start = memory.clock.now
    await new_gates(memory).wait_for_turn(memory["cp1"].ref, REBOOT)
    assert memory.clock.now == start


async def test_damage_of_a_node_that_is_not_named_stays_on_the_list(memory):
    add_shop(memory)
    await damage(memory)
    await new_gate(memory).finish((), memory.machines)
    assert "w1" in memory.kubernetes.workload_records


@pytest.mark.parametrize("text", ["", "true", "[]", '{"workloads": [[1]]}', '{"workloads": 3}', "zlib:AAAA"])
async def test_invalid_record_is_ignored(memory, text):
    memory.kubernetes.workload_records["w1"] = text
    assert await new_gate(memory).find_repair_order() == (set(), set())


async def test_record_stays_small_and_has_the_workloads_that_failed(memory):
    for number in range(250):
        name = f"{number:03}".ljust(253, "x")
        pod = memory.kubernetes.add_pod(name, "w1", "Node", namespace="n" * 63)
        pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    await failure(memory, lambda _: pod["status"].pop("conditions"))
    (created,) = memory.requests(f"create configmaps/{store.NAME}")
    assert len(store._decode(created["data"]["w1"]).text) < 25_000
    assert [entry[2] for entry in json.loads(memory.kubernetes.workload_records["w1"])["workloads"]] == [name]


def test_provider_input_has_the_check_only_if_the_stack_sets_it():
    assert "workloads" not in HealthChecks().text
    checks = HealthChecks(workloads=WorkloadCheck(excluded_namespaces=("ci",), timeout=5))
    assert HealthChecks.parse(checks.text) == checks


async def test_machine_without_a_node_has_no_workloads_but_waits_for_those_of_others(memory):
    add_shop(memory)
    await damage(memory)
    del memory.kubernetes.nodes["cp3"]
    gate, machine = new_gate(memory), memory["cp3"].ref
    assert await gate.must_wait(machine, REBOOT)
    await gate.record(machine, REBOOT)
    assert not gate.is_required(machine)


async def test_repair_continues_with_a_warning_if_its_workloads_cannot_be_noted(memory):
    memory.fail("list pods", HttpError(403, "pods is forbidden"))
    await new_gate(memory).record(memory["w1"].ref, Change(is_repair=True))
    (warning,) = memory.warnings
    assert "skipping the workload check" in warning and "pods is forbidden" in warning
