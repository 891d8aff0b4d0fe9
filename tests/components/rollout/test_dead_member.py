"""A dead, retiring node leaves etcd and Kubernetes before the steps that it would block."""

from functools import cache

import pytest
from talos_stacks.components.rollout.located_nodes import remove_dead_member

from talos_stacks.clients.talos import Code
from tests.components.rollout.support import CONTROL_PLANES, WORKERS, lab_topology
from tests.memory_cluster.errors import HttpError, RpcError
from tests.memory_cluster.storage import add_replica

PEER, OTHER_PEER, MEMBER = CONTROL_PLANES
WORKER = WORKERS[0]
REMOVAL = f"EtcdRemoveMemberByID {PEER}"


@cache
def topology():
    return lab_topology(rollout={"timeout": 20})


@pytest.fixture
def memory(empty_memory):
    for node in topology().nodes:
        empty_memory.add(node.name, node.machine_type, node.address)
    return empty_memory


@pytest.fixture(autouse=True)
def warnings(monkeypatch):
    lines = []
    monkeypatch.setattr("pulumi.log.info", lambda *_, **__: None)
    monkeypatch.setattr("pulumi.log.warn", lines.append)
    return lines


async def remove(memory, name):
    return await remove_dead_member(topology(), topology().node(name), memory.credentials)


async def test_dead_control_plane_loses_its_member_and_its_node_once(memory):
    memory[MEMBER].power_off()
    assert await remove(memory, MEMBER)
    add_replica(memory, MEMBER)
    assert await remove(memory, MEMBER)
    assert memory.changes == [REMOVAL, f"delete nodes/{MEMBER}"]
    assert memory.etcd.names == [PEER, OTHER_PEER]


@pytest.mark.parametrize(
    ("responds", "ready", "is_deleted"), [(False, "Unknown", True), (True, "Unknown", False), (False, False, False)]
)
async def test_node_is_deleted_only_if_talos_and_its_kubelet_are_silent(memory, responds, ready, is_deleted):
    memory[WORKER].is_on = responds
    memory.kubernetes.set_ready(WORKER, ready)
    assert await remove(memory, WORKER) is is_deleted
    assert memory.changes == [f"delete nodes/{WORKER}"] * is_deleted


async def test_dead_worker_takes_no_etcd_member_with_it(memory):
    memory[WORKER].power_off()
    memory.etcd.add(WORKER, memory[WORKER].address)
    await remove(memory, WORKER)
    assert memory.changes == [f"delete nodes/{WORKER}"]


@pytest.mark.parametrize(("name", "is_gone"), [(MEMBER, False), (WORKER, True)])
async def test_control_plane_gets_longer_than_a_lease_renewal_to_respond(memory, name, is_gone):
    memory[name].power_off()
    memory.clock.later(15, memory[name].boot)
    assert await remove(memory, name) is is_gone
    assert bool(memory.changes) is is_gone


async def test_member_stays_if_its_kubelet_is_seen_to_renew_its_lease(memory, warnings):
    memory[MEMBER].is_reachable = False
    assert not await remove(memory, MEMBER)
    assert memory.changes == []
    assert MEMBER in warnings[0]


@pytest.mark.parametrize("is_dead", [True, False])
@pytest.mark.parametrize("skip", [0, 1])
async def test_lease_is_read_again_after_a_failure(memory, skip, is_dead):
    memory[MEMBER].is_reachable = False
    if is_dead:
        memory[MEMBER].power_off()
    memory.fail("get leases/*", HttpError(403), times=1, skip=skip)
    assert await remove(memory, MEMBER) is is_dead
    assert (MEMBER in memory.etcd.names) is not is_dead


@pytest.mark.parametrize("skip", [0, 1])
async def test_unreadable_lease_is_no_evidence_of_a_dead_kubelet(memory, warnings, skip):
    memory[MEMBER].is_reachable = False
    memory.fail("get leases/*", HttpError(500), skip=skip)
    assert not await remove(memory, MEMBER)
    assert memory.changes == []
    assert "its Lease is unknown" in warnings[0]


async def test_dead_member_does_not_hold_up_the_repair_of_the_api_servers(memory, warnings):
    memory[MEMBER].power_off()
    memory.fail("readyz", HttpError(500))
    await remove(memory, MEMBER)
    assert memory.changes == [REMOVAL]
    assert "counts as dead, although its Lease is unknown" in warnings[0]


async def test_member_stays_with_a_warning_if_the_quorum_check_fails(memory, warnings):
    memory[MEMBER].power_off()
    memory.fail(f"ServiceList {OTHER_PEER}", RpcError(Code.INTERNAL))
    await remove(memory, MEMBER)
    assert MEMBER in memory.etcd.names
    assert OTHER_PEER in warnings[0]


async def test_update_that_may_repair_etcd_does_not_wait_for_the_member_list(memory):
    memory[MEMBER].power_off()
    memory.fail("EtcdMemberList", RpcError(Code.INTERNAL))
    await remove(memory, MEMBER)
    assert MEMBER in memory.etcd.names
    assert len(memory.requests(f"EtcdMemberList {PEER}")) == 1


async def test_node_of_another_system_is_not_deleted(memory):
    memory[WORKER].has_talos = False
    memory.kubernetes.register(memory[WORKER])
    memory[WORKER].power_off()
    assert not await remove(memory, WORKER)
    assert memory.changes == []


async def test_node_with_a_last_replica_is_not_deleted(memory):
    add_replica(memory, WORKER)
    memory[WORKER].power_off()
    assert not await remove(memory, WORKER)
    assert memory.changes == []


async def test_failed_deletion_is_only_a_warning(memory, warnings):
    memory[WORKER].power_off()
    memory.fail("delete", HttpError(403))
    assert not await remove(memory, WORKER)
    assert WORKER in warnings[0]


@pytest.mark.parametrize("is_learner", [True, False])
async def test_running_control_plane_loses_its_member_early_only_as_a_learner(memory, is_learner):
    memory[MEMBER].member.is_learner = is_learner
    assert not await remove(memory, MEMBER)
    assert memory.changes == [REMOVAL] * is_learner


async def test_running_worker_takes_no_learner_with_it(memory):
    memory.etcd.add(WORKER, memory[WORKER].address, is_learner=True)
    assert not await remove(memory, WORKER)
    assert memory.changes == []


async def test_running_control_plane_without_a_member_is_left_alone(memory):
    memory.etcd.remove(memory[MEMBER].member.id)
    memory[MEMBER].stop_etcd()
    assert not await remove(memory, MEMBER)
    assert memory.changes == []
