"""What must hold before a kubeadm machine is drained, powered off and removed from etcd."""

import pytest

from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.state.resource import BACK
from tests.lifecycle.kubeadm_removal.migration import Migration, serve_tokens
from tests.lifecycle.kubeadm_removal.support import kube_vip_pod
from tests.memory_cluster.errors import HttpError, LostConnectionError

REMOVED = ["cordon old1", "power off old1", "EtcdRemoveMemberByID cp1", "delete nodes/old1"]
WORKER_REMOVED = ["cordon old-worker", "evict app-old-worker", "power off old-worker", "delete nodes/old-worker"]


@pytest.fixture
def memory(empty_memory):
    return empty_memory


@pytest.fixture
def migration(memory):
    return Migration(memory)


async def assert_blocked(migration, reason, name="old1", successor="cp1"):
    with pytest.raises(OperationError, match=reason):
        await migration.remove(name, successor=successor)
    assert migration.changes == []


async def test_control_plane_is_drained_and_off_before_it_leaves_etcd(migration, memory):
    await migration.remove("old1", successor="cp1")
    assert migration.changes == REMOVED
    assert memory.etcd.names == ["cp1", "old2", "old3"]


@pytest.mark.parametrize(
    ("name", "successor", "advice"),
    [
        ("old1", "cp1", "replacing it with cp1 (192.0.2.1)"),
        ("old1", "", "removing it"),
        ("old-worker", "w1", "removing it from any load balancer for NodePorts"),
    ],
)
async def test_shutdown_request_says_how_to_change_the_load_balancer(migration, memory, name, successor, advice):
    await migration.remove(name, successor=successor)
    (request,) = (line for line in memory.lines if "ready for shutdown" in line)
    assert advice in request and "load balancer" in request


async def test_one_of_two_voters_leaves_etcd_before_it_is_off(memory):
    migration = Migration(memory, kubeadm=1)
    await migration.remove("old1", successor="cp1")
    assert migration.changes == ["cordon old1", "EtcdRemoveMemberByID cp1", "power off old1", "delete nodes/old1"]


async def test_first_control_plane_with_a_reused_address_has_no_successor_to_wait_for(memory):
    migration = Migration(memory, talos=0)
    memory.kubernetes.set_ready("old2", False)
    await migration.remove("old2")
    assert memory.changes == ["annotate old2", "power off old2", "EtcdRemoveMemberByID old1", "delete nodes/old2"]


async def test_worker_is_removed_whatever_the_state_of_etcd_and_kube_vip(memory):
    migration = Migration(memory, kubeadm=0, talos=3)
    memory.kubernetes.add("pods", kube_vip_pod("cp1", crashes=True))
    await migration.remove("old-worker", successor="w1")
    assert migration.changes == WORKER_REMOVED and not memory.requests("Etcd*")


@pytest.mark.parametrize(("name", "successor"), [("old1", "cp1"), ("old-worker", "w1")])
async def test_machine_stays_until_the_node_of_its_successor_is_ready(migration, memory, name, successor):
    memory.kubernetes.set_ready(successor, False)
    await assert_blocked(migration, f"{successor} .*not ready", name, successor)
    memory.kubernetes.set_ready(successor, True)
    memory.kubernetes.patch_node(successor, {"spec": {"taints": [{"key": UNINITIALIZED, "effect": "NoSchedule"}]}})
    await assert_blocked(migration, f"{successor} .*not initialized", name, successor)
    del memory.kubernetes.nodes[successor]
    await assert_blocked(migration, f"{successor} .*not registered", name, successor)


async def test_control_plane_stays_while_the_api_servers_cannot_read_each_others_secrets(migration, memory):
    memory.fail("get secrets/*", HttpError(500, "unable to transform key"))
    await assert_blocked(migration, "cp1 .*Secret .*old1")


async def test_control_plane_stays_while_its_successor_rejects_its_tokens(memory):
    migration = Migration(memory, kubeadm=2, talos=2)
    serve_tokens(memory, other_issuer="cp2")
    await assert_blocked(migration, "cp2 .*token .*old1", successor="cp2")


async def test_nothing_is_written_while_another_member_is_down(migration, memory):
    memory["old2"].power_off()
    await assert_blocked(migration, "old2")
    assert memory.changes == []


async def test_control_plane_stays_while_its_successor_is_a_learner(migration, memory):
    memory["cp1"].member.is_learner = True
    await assert_blocked(migration, "cp1")


async def test_member_that_fails_during_the_drain_keeps_the_machine_on(migration, memory):
    memory.after("cordon old1", memory["old2"].power_off)
    with pytest.raises(OperationError, match="old2"):
        await migration.remove("old1", successor="cp1")
    assert migration.changes == ["cordon old1", "uncordon old1"]


async def test_control_plane_stays_without_a_member_list(migration, memory):
    memory.fail("EtcdMemberList", LostConnectionError())
    await assert_blocked(migration, "etcdctl endpoint status")


async def test_member_list_that_is_lost_before_the_drain_does_not_skip_the_quorum_check(migration, memory):
    memory["old2"].power_off()
    memory.after("readyz", lambda: memory.fail("EtcdMemberList", LostConnectionError()))
    await assert_blocked(migration, "etcd")


async def test_machine_that_has_left_etcd_needs_no_quorum_check(migration, memory):
    memory.etcd.remove(memory["old1"].member.id)
    memory["old2"].power_off()
    await migration.remove("old1", successor="cp1")
    assert migration.changes == ["cordon old1", "power off old1", "delete nodes/old1"]


async def test_only_the_last_control_plane_waits_for_kube_vip_on_talos(memory):
    migration = Migration(memory, kubeadm=2, talos=2)
    memory.kubernetes.add("pods", kube_vip_pod("cp1", crashes=True))
    await migration.remove("old2", successor="cp2")
    del memory.machines["old2"]
    memory.changes.clear()
    await assert_blocked(migration, "kube-vip-cp1")


async def test_blocked_drain_keeps_the_machine_on(migration, memory):
    memory.kubernetes.protected.add("app-old-worker")
    with pytest.raises(OperationError, match="app-old-worker"):
        await migration.remove("old-worker", successor="w1")
    assert migration.changes == ["cordon old-worker", "uncordon old-worker"]


async def test_machine_that_stays_on_keeps_its_member_and_its_cordon(migration):
    migration.has_operator = False
    with pytest.raises(OperationError, match="poweroff"):
        await migration.remove("old1", successor="cp1")
    assert migration.changes == ["cordon old1"]


async def test_control_plane_behind_a_firewall_does_not_count_as_off(migration, memory):
    memory["old1"].is_reachable = False
    await assert_blocked(migration, "ports")


async def test_worker_behind_a_firewall_is_off_once_its_node_is_not_ready(migration, memory):
    memory["old-worker"].is_reachable = False
    with pytest.raises(OperationError):
        await migration.remove("old-worker", successor="w1")
    assert migration.changes == WORKER_REMOVED[:-1]
    memory.kubernetes.set_ready("old-worker", "Unknown")
    await migration.remove("old-worker", successor="w1")
    assert migration.changes == WORKER_REMOVED


async def test_removal_resumes_after_the_machine_is_off(migration, memory):
    memory["old1"].power_off()
    for _ in range(2):
        await migration.remove("old1", successor="cp1")
        assert migration.changes == REMOVED[2:]


async def test_successor_that_has_taken_the_address_is_not_removed(migration):
    await migration.remove("w1")
    assert migration.changes == []


@pytest.mark.parametrize("name", ["w1", "cp1"])
async def test_successor_whose_talos_api_is_silent_is_known_by_its_node(migration, memory, name):
    memory.fail(f"Version {name}", LostConnectionError())
    await migration.remove(name)
    assert memory.changes == [] and not any("poweroff" in line for line in memory.lines)


@pytest.mark.parametrize(("name", "is_reachable"), [("w1", True), ("cp1", True), ("cp1", False)])
async def test_silent_machine_without_a_node_is_left_alone_at_a_reused_address(migration, memory, name, is_reachable):
    memory.fail(f"Version {name}", LostConnectionError())
    memory[name].is_reachable = is_reachable
    del memory.kubernetes.nodes[name]
    await assert_blocked(migration, "proof that this is still the kubeadm machine", name, successor="")


async def test_removal_at_a_reused_address_can_be_repeated_before_the_successor_exists(migration):
    for _ in range(2):
        await migration.remove("old-worker")
        assert migration.changes == WORKER_REMOVED


async def test_next_machine_waits_for_the_workloads_of_a_successor_at_a_reused_address(migration, memory):
    memory.add("next", "worker", has_talos=False)
    memory.workloads.add("agent", "DaemonSet")
    await migration.remove("old-worker")
    memory.workloads.broken["old-worker"] = "no network"
    memory.add("old-worker", "worker", memory["old-worker"].address)
    memory.changes.clear()
    await assert_blocked(migration, "DaemonSet default/agent to have a ready pod on old-worker", "next", successor="")


async def test_talos_at_an_address_that_is_not_reused_does_not_complete_the_removal(migration, memory):
    memory.kubernetes.set_ready("w1", False)
    memory["old-worker"].has_talos = True
    await assert_blocked(migration, "w1", "old-worker", "w1")


def test_only_a_control_plane_is_queried_as_a_kubeadm_member(migration, memory):
    for name in ("old1", "old-worker"):
        assert KubeadmRemoval.of(migration.inputs(name)).machine == memory[name].ref


@pytest.mark.parametrize(
    ("system", "successor", "is_back"), [("Ubuntu", "", True), ("Talos (v1.13.8)", "", None), ("", "cp1", True)]
)
async def test_refresh_tells_the_old_node_from_that_of_its_successor(migration, memory, system, successor, is_back):
    memory.kubernetes.nodes["old1"]["status"]["nodeInfo"]["osImage"] = system
    assert await migration.refresh("old1", successor=successor) == {BACK: is_back}


async def test_refresh_records_a_removed_machine_only_if_kubernetes_answers(migration, memory):
    del memory.kubernetes.nodes["old1"]
    assert await migration.refresh("old1", successor="cp1") == {BACK: None}
    memory.fail("* nodes*", HttpError(403))
    assert await migration.refresh("old1", successor="cp1") == {}


async def test_node_that_reports_no_system_is_not_taken_for_the_successor(migration, memory):
    memory.kubernetes.nodes["old-worker"]["status"]["nodeInfo"]["osImage"] = ""
    await migration.remove("old-worker")
    assert migration.changes == WORKER_REMOVED


async def test_running_machine_without_a_node_is_powered_off_before_it_leaves_etcd(migration, memory):
    del memory.kubernetes.nodes["old1"]
    await migration.remove("old1", successor="cp1")
    assert migration.changes == ["power off old1", "EtcdRemoveMemberByID cp1"]
