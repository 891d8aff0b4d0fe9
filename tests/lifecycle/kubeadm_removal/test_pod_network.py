"""A kubeadm machine is drained only when the pod network of its successor works."""

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.kubeadm_removal.run import remove_kubeadm_machine
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.workload.spec import SKIP, HealthChecks, WorkloadCheck
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.memory_cluster.errors import HttpError

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
NO_BRIDGE = 'plugin type="flannel" failed (add): failed to find plugin "bridge" in path [/opt/cni/bin]'


@pytest.fixture
def memory(empty_memory):
    return empty_memory


@pytest.fixture
def migration(memory):
    yield Migration(memory, kubeadm=2)
    assert probe_pods(memory) == []


def probe_pods(memory):
    return [name for name in memory.kubernetes.pods if name.startswith("talos-stacks-probe")]


async def remove_worker(migration):
    await migration.remove("old-worker", successor="w1", timeout=60)
    assert "old-worker" not in migration.memory.kubernetes.nodes


async def assert_blocked(migration, reason, name="old-worker", successor="w1"):
    with pytest.raises(OperationError, match=reason):
        await migration.remove(name, successor=successor, timeout=60)
    assert migration.changes == []


async def test_working_pod_network_passes_without_a_warning(migration, memory):
    await remove_worker(migration)
    connections = {
        (call.server, call.target.rpartition("probe-")[2]) for call in memory.calls if call.name == "connect"
    }
    assert connections == {(server, node) for server in ("cp1", "old1", "old2") for node in ("w1", "old-worker")}
    assert memory.warnings == []


async def test_ready_successor_whose_cni_cannot_create_a_pod_keeps_the_old_machine(migration, memory):
    memory.workloads.broken["w1"] = NO_BRIDGE
    await assert_blocked(migration, 'a pod on w1 gets no address .*failed to find plugin "bridge"')
    memory.workloads.broken.clear()
    await remove_worker(migration)


@pytest.mark.parametrize(
    ("server", "node"),
    [("old1", "w1"), ("cp1", "w1"), ("cp1", "old-worker")],
    ids=["old firewall", "new firewall", "firewall of the old workers"],
)
async def test_dropped_traffic_keeps_the_old_machine(migration, memory, server, node):
    memory.workloads.cut = [{server, node}]
    await assert_blocked(migration, f"{server} cannot reach a pod on {node}: no answer in 3 s; .*network.cniPorts")
    memory.workloads.cut = []
    await remove_worker(migration)


async def test_control_plane_that_leaves_also_tests_its_successor(migration, memory):
    memory.workloads.cut = [{"old1", "cp1"}]
    await assert_blocked(migration, "old1 cannot reach a pod on cp1", "old1", "cp1")


async def test_cni_that_is_still_starting_is_awaited(migration, memory):
    memory.workloads.cut = [{"old1", "w1"}]
    memory.clock.later(12, memory.workloads.cut.clear)
    await remove_worker(migration)
    assert memory.warnings == []


async def test_network_policy_that_forbids_all_connections_only_causes_a_warning(migration, memory):
    memory.workloads.cut = [{server, node} for server in memory.machines for node in memory.machines if server != node]
    await remove_worker(migration)
    assert "cannot check the pod network: no API server reaches a pod on another node" in memory.warnings[0]


async def test_connection_to_a_pod_on_the_same_node_does_not_rule_out_a_network_policy(migration, memory):
    memory.workloads.cut = [{server, node} for server in memory.machines for node in memory.machines if server != node]
    await migration.remove("old1", successor="cp1")
    assert "cannot check the pod network" in memory.warnings[0]


@pytest.mark.parametrize("old", ["old-worker", "old2"])
async def test_kubeadm_machine_without_a_working_pod_network_only_causes_a_warning(migration, memory, old):
    memory.workloads.cut = [{old, other} for other in memory.machines if other != old]
    await remove_worker(migration)
    assert "which may be a fault of the older node alone" in memory.warnings[0]


async def test_api_server_that_is_down_blocks_nothing(migration, memory):
    memory["old2"].power_off()
    await remove_worker(migration)
    assert memory.warnings == []


async def test_admission_policy_that_rejects_the_pods_only_causes_a_warning(migration, memory):
    memory.fail("create pods/*", HttpError(403, "admission webhook denied the request"))
    await remove_worker(migration)
    assert "cannot check the pod network" in memory.warnings[0]
    assert "admission webhook denied" in memory.warnings[0]


async def test_full_node_only_causes_a_warning(migration, memory):
    memory.workloads.capacity = 0
    await remove_worker(migration)
    assert "the probe pod on w1 has no address: OutOfpods" in memory.warnings[0]


async def test_check_does_not_pass_while_kubernetes_fails(migration, memory):
    memory.fail("create pods/*", HttpError(503))
    await assert_blocked(migration, f"the test of the pod network .* which {SKIP}=1 skips")


async def test_pod_of_an_interrupted_run_proves_nothing(migration, memory):
    labels = {"app.kubernetes.io/name": "talos-stacks-probe"}
    leftover = memory.kubernetes.add_pod("talos-stacks-probe-w1", "w1", None, namespace="kube-system", labels=labels)
    leftover["status"]["podIP"] = "10.244.1.2"
    memory.workloads.broken["w1"] = NO_BRIDGE
    await assert_blocked(migration, "a pod on w1 gets no address")


async def test_pods_that_cannot_be_deleted_are_reported(memory):
    memory.fail("delete pods/talos-stacks-probe-*", HttpError(403))
    await remove_worker(Migration(memory))
    assert "cannot delete the probe pods in kube-system" in memory.warnings[0]


async def test_skipped_health_checks_pass_a_broken_pod_network_with_a_warning(migration, memory, monkeypatch):
    memory.workloads.broken["w1"] = NO_BRIDGE
    monkeypatch.setenv(SKIP, "1")
    await remove_worker(migration)
    assert f"not checking the pod network of w1, because {SKIP} is set" in memory.warnings[0]


async def test_stack_without_the_workload_check_gets_no_probe_pods(migration, memory):
    checks = HealthChecks(workloads=WorkloadCheck(is_enabled=False))
    removal = memory.task(KubeadmRemoval, "old-worker", successor=memory["w1"].ref, health_checks=checks)
    memory.after("cordon", lambda: memory.clock.later(1, lambda: migration.power_off("old-worker")))
    await remove_kubeadm_machine(removal, memory.credentials, memory.report)
    assert "delete nodes/old-worker" in memory.changes
    assert not memory.requests("create pods/*")


@pytest.mark.parametrize("error", ["i/o timeout", "connect: no route to host"])
async def test_successor_that_nothing_reaches_keeps_the_old_machine(migration, memory, error):
    memory.workloads.cut = [{"w1", other} for other in memory.machines]
    memory.workloads.dial_error = error
    await assert_blocked(migration, "cannot reach a pod on w1")


async def test_broken_old_worker_does_not_hide_a_firewall_of_the_old_control_planes(migration, memory):
    memory.workloads.cut = [{"old1", "w1"}, *({"old-worker", other} for other in memory.machines)]
    await assert_blocked(migration, "old1 cannot reach a pod on w1")


async def test_last_kubeadm_machine_is_removed_although_it_is_cut_off(memory):
    migration = Migration(memory, kubeadm=1, talos=3)
    del memory.kubernetes.nodes["old-worker"]
    memory.workloads.cut = [{"old1", other} for other in memory.machines if other != "old1"]
    await migration.remove("old1", successor="cp3", timeout=60)
    assert "old1" not in memory.kubernetes.nodes
    assert "cannot check the pod network" in memory.warnings[0]


async def test_old_worker_that_cannot_create_a_pod_only_causes_a_warning(migration, memory):
    memory.workloads.broken["old-worker"] = NO_BRIDGE
    await remove_worker(migration)
    assert "the probe pod on old-worker has no address: it is pending" in memory.warnings[0]


async def test_slow_old_worker_is_awaited(migration, memory):
    memory.workloads.silent.add("old-worker")
    memory.clock.later(8, memory.workloads.silent.clear)
    await remove_worker(migration)
    assert memory.warnings == []


@pytest.mark.parametrize("obstacle", ["not ready", "windows", "control plane"])
async def test_reference_is_a_ready_linux_worker(migration, memory, obstacle):
    memory.add("a-first", "worker", has_talos=False)
    if obstacle == "not ready":
        memory.kubernetes.set_ready("a-first", False)
    else:
        label = {"kubernetes.io/os": "windows"} if obstacle == "windows" else {CONTROL_PLANE: ""}
        memory.workloads.label("a-first", **label)
    await remove_worker(migration)
    assert [pod["spec"]["nodeName"] for pod in memory.requests("create pods/*")] == ["w1", "old-worker"]


async def test_probe_pod_needs_no_registry_and_no_untainted_node_and_leaves_at_once(migration, memory):
    await remove_worker(migration)
    spec = memory.requests("create pods/*")[0]["spec"]
    assert spec["containers"][0]["imagePullPolicy"] == "Never"
    assert (spec["tolerations"], spec["terminationGracePeriodSeconds"]) == ([{"operator": "Exists"}], 0)


async def test_successor_at_the_same_address_is_not_probed_before_it_exists(migration, memory):
    await migration.remove("old-worker")
    assert not memory.requests("create pods/*")
