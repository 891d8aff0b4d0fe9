"""Applications whose pods are counted in a special way."""

from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.clients.talos import NotReady
from tests.lifecycle.workload.workloads import REBOOT, add_shop, break_network, change, damage, evict, failure, new_gate


def pod_on(memory, controller, node):
    return next(pod for pod in memory.workloads.pods_of(controller) if pod["spec"]["nodeName"] == node)


def crash(pod):
    pod["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    pod["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}


def put_between_crashes(pod):
    def ago(seconds):
        return (datetime.now(UTC) - timedelta(seconds=seconds)).isoformat()

    last = {"terminated": {"startedAt": ago(320), "finishedAt": ago(300)}}
    pod["status"]["containerStatuses"][0] |= {"state": {"running": {"startedAt": ago(0)}}, "lastState": last}


def stop_operator(memory):
    memory.workloads.is_manager_running = False


def remove_room(memory):
    memory.workloads.capacity = 0


@pytest.fixture
def add_server(memory, monkeypatch):
    """Return a function that adds a kind without a count, whose only pod is on w1 and is never restarted."""

    def add(version, kind):
        monkeypatch.setattr("tests.memory_cluster.workloads.OPERATOR", version)
        server = memory.workloads.add("server", kind, 1, restartPolicy="Never")
        server["spec"]["size"] = server["spec"].pop("replicas")
        assert memory.workloads.ready_on(server) == ["w1"]
        return server

    return add


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Database"])
async def test_pod_that_crashed_before_the_change_does_not_have_to_come_back(memory, kind):
    pod = pod_on(memory, add_shop(memory, kind), "w2")
    memory.workloads.silent.add("w2")
    put_between_crashes(pod)
    assert await change(memory, lambda _: crash(pod), evict) == 0


async def test_crashing_pod_of_a_large_workload_does_not_count_before_the_change_either(memory):
    pod = pod_on(memory, add_shop(memory, replicas=24, one_per_node=False), "w1")
    memory.workloads.silent.add("w1")
    put_between_crashes(pod)
    assert await change(memory) == 0


@pytest.mark.parametrize("replicas", [2, 24])
async def test_error_names_the_node_of_a_pod_that_fails_elsewhere(memory, replicas):
    pod = pod_on(memory, add_shop(memory, replicas=replicas, one_per_node=False), "w2")
    memory.workloads.silent.add("w2")
    message = await failure(memory, lambda _: crash(pod))
    assert f"pod default/{pod['metadata']['name']} on w2 fails: container app: CrashLoopBackOff" in message


async def test_pods_of_a_large_workload_that_are_only_reported_as_ready_do_not_count(memory):
    add_shop(memory, replicas=24, one_per_node=False)
    stop_operator(memory)
    memory.workloads.silent.add("w1")

    def surge(_):  # The pods that are not ready yet hide the doubtful ones from the total.
        memory.kubernetes.objects["deployments"]["shop"]["status"]["replicas"] = 36

    assert "it has 12" in await failure(memory, break_network, surge)


async def test_pod_whose_container_has_exited_does_not_count(memory):
    add_shop(memory)
    running = memory.workloads.containers
    memory.workloads.containers = lambda machine: [item | {"status": "CONTAINER_EXITED"} for item in running(machine)]
    assert "its container app does not run" in await failure(memory)


async def test_error_has_the_latest_warning_of_a_static_pod(memory):
    pod = memory.kubernetes.add_pod("proxy-w1", "w1", "Node", annotations={"kubernetes.io/config.mirror": "hash"})
    pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    event = {"type": "Warning", "message": "no such path", "involvedObject": {"uid": "hash"}}
    for day, reason in enumerate(("Unhealthy", "FailedMount"), 1):
        fields = {"reason": reason, "lastTimestamp": f"2026-01-0{day}T00:00:00Z"}
        memory.kubernetes.add("events", event | fields | {"metadata": {"name": reason, "namespace": "default"}})
    assert "(FailedMount: no such path)" in await failure(memory, lambda _: pod["status"].pop("conditions"))


@pytest.mark.parametrize(
    ("condition", "annotations", "is_stopped"),
    [
        ({"status": "True", "reason": "Hibernated"}, {}, True),
        ({"status": "False", "reason": "DeletingPods"}, {}, True),
        ({"status": "False", "reason": "WaitingPodsDeletion"}, {}, True),
        ({"status": "False", "reason": "WrongAnnotationValue"}, {}, False),
        ({"type": "Ready", "status": "True"}, {"cnpg.io/hibernation": "on"}, False),
        ({}, {"cnpg.io/fencedInstances": '["*"]'}, True),
        ({}, {"cnpg.io/fencedInstances": "[]"}, False),
    ],
)
async def test_database_needs_no_pod_once_its_operator_stops_it(
    memory, monkeypatch, condition, annotations, is_stopped
):
    monkeypatch.setattr("tests.memory_cluster.workloads.OPERATOR", "postgresql.cnpg.io/v1")
    database = add_shop(memory, "Cluster")
    stop_operator(memory)
    database["spec"]["instances"] = database["spec"].pop("replicas")

    def stop(_):
        database["metadata"]["annotations"] = annotations
        database["status"] = {"conditions": [{"type": "cnpg.io/hibernation"} | condition]}

    if is_stopped:
        assert await change(memory, evict, stop) == 0
    else:
        assert "to have 2 ready pods" in await failure(memory, evict, stop)


async def test_placeholder_gets_one_warning_and_no_wait(memory):
    add_shop(memory, priority=-1000)
    gate = new_gate(memory)
    for name in ("w1", "w2"):
        await gate.record(memory[name].ref, REBOOT)
        remove_room(memory)
        evict(memory, name)
        await gate.wait(memory[name].ref)
    assert memory.clock.now == 0
    assert len(memory.warnings) == 1
    assert "does not wait for Deployment default/shop, because its pods have a negative priority" in memory.warnings[0]


async def test_ordinary_priority_has_to_come_back(memory):
    add_shop(memory, priority=0)
    assert "is not scheduled" in await failure(memory, remove_room, evict)


@pytest.mark.parametrize("replicas", [2, 24])
async def test_record_that_lists_a_placeholder_blocks_no_node(memory, replicas):
    shop = add_shop(memory, replicas=replicas, one_per_node=False)
    await damage(memory)
    shop["spec"]["template"]["spec"]["priority"] = -1
    remove_room(memory)
    evict(memory)
    assert not await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)


async def test_pod_that_a_pod_set_lists_has_to_exist(memory):
    brokers = add_shop(memory, "StrimziPodSet")
    stop_operator(memory)
    brokers["spec"] = {"pods": [{}, {}]}
    gate = new_gate(memory)
    await gate.record(memory["w1"].ref, REBOOT)
    evict(memory)
    with pytest.raises(NotReady, match="to have 2 ready pods; last seen: it has 1"):
        await gate.wait(memory["w1"].ref)
    brokers["spec"]["pods"].pop()
    assert not await new_gate(memory).must_wait(memory["w2"].ref, REBOOT)


@pytest.mark.parametrize(
    ("version", "kind"), [("kubevirt.io/v1", "VirtualMachineInstance"), ("longhorn.io/v1beta2", "ShareManager")]
)
async def test_server_whose_pod_never_restarts_has_to_come_back(memory, add_server, version, kind):
    add_server(version, kind)
    assert f"{kind} default/server to have 1 ready pod" in await failure(memory, break_network)


@pytest.mark.parametrize(
    ("spec", "state", "is_wanted"),
    [
        ({"runStrategy": "Always"}, "Stopped", True),
        ({"running": True}, "Stopped", True),
        ({"runStrategy": "RerunOnFailure"}, "CrashLoopBackOff", True),
        ({"runStrategy": "Always"}, "Paused", False),
        ({"runStrategy": "Halted"}, "Stopped", False),
        ({"runStrategy": "Manual"}, "Stopped", False),
        ({"runStrategy": "Halted"}, "Stopping", False),
    ],
)
async def test_vm_without_an_instance_is_missing_if_it_should_run(memory, add_server, spec, state, is_wanted):
    instance = add_server("kubevirt.io/v1", "VirtualMachineInstance")
    vm = memory.workloads.add("vm", "VirtualMachine", 0)
    stop_operator(memory)
    vm |= {"spec": spec, "status": {"printableStatus": "Running"}}
    memory.kubernetes.objects["virtualmachines.kubevirt.io"] = {"server": vm}

    def end(_):
        memory.workloads.delete(instance)
        vm["status"]["printableStatus"] = state

    if is_wanted:
        assert "describe virtualmachine server`" in await failure(memory, end)
    else:
        assert await change(memory, end) == 0


@pytest.mark.parametrize("state", ["error", "stopped"])
async def test_share_manager_without_a_pod_is_missing_unless_it_is_stopped(memory, add_server, state):
    manager = add_server("longhorn.io/v1beta2", "ShareManager")
    stop_operator(memory)
    effects = (evict, lambda _: manager.update(status={"state": state}))
    if state == "stopped":
        assert await change(memory, *effects) == 0
    else:
        assert "it has 0" in await failure(memory, *effects)
