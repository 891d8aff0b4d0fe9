"""Which etcd member a snapshot is taken from."""

import asyncio
from datetime import UTC, datetime

import pytest

from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.create import newest_snapshot_time, take_snapshot
from talos_stacks.lifecycle.snapshots.storage import (
    NoHealthyVoterError,
    SnapshotError,
    SnapshotStorage,
    UnreachableError,
)
from tests.lifecycle.snapshots.files import snapshot
from tests.memory_cluster.errors import LostConnectionError

RECIPIENTS = [settings.recipient_of(settings.new_identity())]


@pytest.fixture
def take(memory, tmp_path):
    memory.etcd.snapshot = snapshot(1)

    async def take_from(nodes=memory.control_planes, **options):
        options["wait_options"] = memory.wait_options(timeout=60)
        storage = SnapshotStorage(".", tmp_path)
        return await take_snapshot("demo", nodes, memory.credentials, storage, RECIPIENTS, **options)

    return take_from


async def test_no_snapshot_is_taken_from_a_corrupt_member(memory, take, tmp_path):
    memory.etcd.alarms.append((memory["cp2"].member.id, "CORRUPT"))
    with pytest.raises(NoHealthyVoterError, match=r"cp2.*CORRUPT"):
        await take([memory["cp2"].ref])
    assert not list(tmp_path.iterdir())
    assert (await take()).member == "cp3"
    assert not memory.requests("EtcdSnapshot cp2")


async def test_member_with_a_full_database_gives_a_snapshot(memory, take):
    memory.etcd.alarms.append((memory["cp2"].member.id, "NOSPACE"))
    assert (await take()).member == "cp2"


async def test_member_that_hangs_does_not_delay_the_snapshot(memory, take):
    memory.hang("EtcdStatus cp2")
    tasks = asyncio.all_tasks()
    assert (await take()).member == "cp3"
    assert memory.clock.now <= 2 and asyncio.all_tasks() == tasks


async def test_lost_connection_is_told_apart_from_an_unhealthy_etcd(memory, take):
    memory["cp2"].power_off()
    memory["cp3"].power_off()
    with pytest.raises(NoHealthyVoterError) as error:
        await take()
    assert error.type is NoHealthyVoterError
    memory["cp1"].is_reachable = False
    with pytest.raises(UnreachableError):
        await take()


async def test_broken_download_does_not_count_as_an_etcd_that_is_down(memory, take, tmp_path):
    memory.before("EtcdSnapshot", memory["cp2"].power_off)
    memory.fail("EtcdSnapshot", LostConnectionError())
    with pytest.raises(SnapshotError, match="cp2") as error:
        await take([memory["cp2"].ref])
    assert error.type is SnapshotError and not list(tmp_path.iterdir())


async def test_cluster_without_a_known_control_plane_has_no_healthy_voter(take):
    with pytest.raises(NoHealthyVoterError):
        await take([])


async def test_newest_snapshot_is_found_among_the_clusters_own(take, tmp_path):
    for name in ("demo-20260101T000000Z", "demo-20260201T000000Z", "demo-before-restore-20260301T000000Z"):
        await take(name=f"{name}.db.age")
    assert newest_snapshot_time("demo", SnapshotStorage(".", tmp_path)) == datetime(2026, 2, 1, tzinfo=UTC)
