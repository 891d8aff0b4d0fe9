"""From Talos 1.15, a node without etcd data has no etcd service, and reports its membership instead."""

import pytest

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.clients.talos.gen.resources_pb2 import TimeStatusSpec
from talos_stacks.engine.plugin import refresh
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import ETCD, SERVICE_IMAGES
from talos_stacks.lifecycle.health.etcd import EtcdDataState
from talos_stacks.lifecycle.health.polling import wait
from talos_stacks.lifecycle.health.pull_retry import retrying_pulls
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from tests.lifecycle.node_removal.in_memory import membership

OLD, NEW = "v1.14.9", "v1.15.0"


@pytest.fixture
def memory(memory):
    for machine in memory.machines.values():
        machine.version = NEW
    return memory


@pytest.fixture
def new(memory):
    memory.etcd.members.clear()
    for machine in memory.machines.values():
        machine.member = None
    return memory


async def exists(memory, **options):
    planes, wait_options = memory.control_planes, memory.wait_options()
    return (await etcd.existence(planes, memory.credentials, wait_options=wait_options, **options)).exists


async def observe(memory):
    async with memory.client_pool() as client_pool:
        return await etcd.observe_cluster(client_pool, memory.control_planes, ())


async def wipe(memory):
    await restore.wipe_etcd(await observe(memory), memory.credentials, wait_options=memory.wait_options())


async def bootstrap(memory):
    async def snapshot():
        yield b"snapshot"

    options = memory.wait_options()
    await restore.bootstrap_from_snapshot(memory["cp1"].ref, snapshot, memory.credentials, wait_options=options)


async def wait_for(memory, *conditions):
    options = memory.wait_options(timeout=30)
    await wait([(memory["cp1"].ref, retrying_pulls(conditions, options))], memory.credentials, wait_options=options)


@pytest.mark.parametrize("other", [OLD, NEW])
async def test_nodes_that_wait_for_a_bootstrap_have_no_etcd(new, other):
    new["cp2"].version = other
    assert "etcd" not in new["cp1"].service_states
    assert await exists(new) is False


async def test_node_that_has_not_mounted_its_volume_may_have_etcd(new):
    new["cp2"].services["etcd"] = None
    assert await exists(new) is None


@pytest.mark.parametrize(("is_new_cluster", "expected"), [(True, False), (False, None)])
async def test_node_that_waits_for_its_clock_has_no_etcd_only_in_a_new_cluster(new, is_new_cluster, expected):
    new["cp2"].services |= {"etcd": None, "cri": ("Running", True, "")}
    new["cp2"].resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=False)}
    assert await exists(new, is_new_cluster=is_new_cluster) is expected


async def test_interrupted_learner_counts_as_a_member_and_is_erased(new):
    new["cp2"].interrupted_learner = 7
    assert await exists(new) is True
    await wipe(new)
    assert new.changes == ["Reset cp2"]


@pytest.mark.parametrize("versions", [(NEW, NEW, NEW), (OLD, NEW, NEW), (NEW, OLD, OLD)])
async def test_restore_erases_every_member_and_starts_from_the_snapshot(memory, versions):
    for node, version in zip(memory.control_planes, versions, strict=True):
        memory[node.name].version = version
    await wipe(memory)
    await bootstrap(memory)
    assert memory.etcd.snapshot == b"snapshot" and memory.etcd.names == ["cp1", "cp2", "cp3"]


async def test_repeated_restore_resumes_after_the_erasure(memory):
    await wipe(memory)
    assert {node.state for node in await observe(memory)} == {EtcdDataState.EMPTY}
    await wipe(memory)
    await bootstrap(memory)
    assert memory.changes == ["Reset cp1", "Reset cp2", "Reset cp3", "EtcdRecover cp1", "Bootstrap cp1"]


async def test_failed_recovery_is_reported_at_once_and_does_not_fail_the_next_one(new):
    recover, new.handlers["EtcdRecover"] = new.handlers["EtcdRecover"], lambda *_: None
    with pytest.raises(SnapshotError, match=r"did not start from the snapshot: .*no such file or directory; check"):
        await bootstrap(new)
    assert new.clock.now < 2
    new.handlers["EtcdRecover"] = recover
    new["cp1"].recovery_seconds = 2
    await bootstrap(new)
    assert new.etcd.snapshot == b"snapshot"


async def test_image_of_etcd_is_pulled_before_the_bootstrap(new):
    await wait_for(new, SERVICE_IMAGES)
    assert new["cp1"].images == {"registry.k8s.io/etcd:v3.7.5"}


async def test_missing_image_of_etcd_is_reported_before_the_bootstrap(new):
    new.missing_tags.add("v3.7.5")
    with pytest.raises(NotReady, match=r"cannot pull registry.k8s.io/etcd:v3.7.5: .*not found"):
        await wait_for(new, SERVICE_IMAGES)


async def test_node_that_cannot_join_shows_why(new):
    with pytest.raises(NotReady, match=r"waiting to join etcd or to be bootstrapped: error getting etcd member list"):
        await wait_for(new, ETCD)


@pytest.mark.parametrize(("has_data", "found"), [(True, {"etcd": "removed"}), (False, {})])
async def test_refresh_does_not_take_a_joining_node_for_a_removed_one(memory, has_data, found):
    memory.etcd.remove(memory["cp3"].member.id)
    if not has_data:
        memory["cp3"].member = None
    assert await refresh.membership(membership(memory, "cp3"), memory.credentials, stack="memory") == found


async def test_query_of_a_member_that_does_not_exist_fails_early(new):
    async with new.client_pool() as client_pool:
        with pytest.raises(TalosError) as error:
            await (await client_pool.client(new["cp1"].ref)).etcd_status()
    assert error.value.code is Code.FAILED_PRECONDITION
