"""Taking a snapshot from members that are healthy, unhealthy, or that break off the stream."""

import asyncio
from pathlib import Path

import pytest
from grpclib import GRPCError, Status

from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot, take_snapshot
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from tests.clients.talos.machines import FakeCluster, cluster
from tests.lifecycle.snapshots.files import snapshot

pytestmark = pytest.mark.slow

IDENTITY = settings.new_identity()


@pytest.fixture(autouse=True)
def all_members_are_prompt(monkeypatch):
    """Keep the order of the members independent of this computer's load."""
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.create._PROMPT", 60)


def without_quorum(call):
    if call == "EtcdMemberList":
        raise GRPCError(Status.UNKNOWN, "etcdserver: no leader")


def not_started(call):
    return asyncio.Event().wait() if call.startswith("Etcd") else None


async def snapshot_of(machines: FakeCluster, folder: Path) -> StoredSnapshot:
    recipients = [settings.recipient_of(IDENTITY)]
    wait_options = WaitOptions(call_timeout=60, attempts=1, ports=machines.ports)
    return await take_snapshot(
        "demo",
        machines.machines,
        machines.credentials,
        SnapshotStorage(".", folder),
        recipients,
        wait_options=wait_options,
    )


async def test_snapshot_is_taken_from_a_follower(tmp_path: Path) -> None:
    async with cluster() as machines:
        for machine in machines.machines:
            machine.snapshot = snapshot(8, machine.name[-1].encode())
        result = await snapshot_of(machines, tmp_path)
    (stored,) = tmp_path.iterdir()
    assert (result.member, result.size, result.where) == ("cp-2", 8 * 4096 + 32, f"./{stored.name}")
    assert stored.name.startswith("demo-") and stored.name.endswith("Z.db.age")
    with stored.open("rb") as file:
        assert SnapshotFile(file, IDENTITY).check().sha256 == result.sha256 == snapshot(8, b"2")[-32:].hex()


async def test_broken_stream_falls_back_to_the_next_member(tmp_path: Path) -> None:
    async with cluster() as machines:
        machines.machines[2].snapshot = snapshot()
        result = await snapshot_of(machines, tmp_path)
    assert result.member == "cp-3" and len(list(tmp_path.iterdir())) == 1


async def test_learners_and_unhealthy_members_are_skipped(tmp_path: Path) -> None:
    async with cluster() as machines:
        for machine in machines.machines:
            machine.snapshot = snapshot()
        machines.etcd.members[0xA2] = ("cp-2", True)
        machines.machines[2].before = without_quorum
        assert (await snapshot_of(machines, tmp_path)).member == "cp-1"


async def test_nothing_is_stored_without_a_complete_snapshot(tmp_path: Path) -> None:
    async with cluster() as machines:
        with pytest.raises(SnapshotError, match=r"(?s)no etcd member returned a complete snapshot.*cp-2: etcd stopped"):
            await snapshot_of(machines, tmp_path)
        for machine in machines.machines:
            machine.snapshot = snapshot()[:-1]
        with pytest.raises(SnapshotError, match=r"cp-1: the stream ended .* no trailing hash") as caught:
            await snapshot_of(machines, tmp_path)
        assert "--skip-hash-check" not in str(caught.value)
        for machine in machines.machines:
            machine.services["etcd"] = ("Waiting", False)
            machine.before = not_started
        with pytest.raises(SnapshotError, match=r"(?s)etcd has no healthy voter.*cp-1: etcd is Waiting"):
            await snapshot_of(machines, tmp_path)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("sent", [snapshot()[:8], snapshot()[:65536], snapshot()[:-1] + b"x"], ids=len)
async def test_incomplete_stream_with_status_ok_falls_back_to_the_next_member(tmp_path, sent):
    async with cluster() as machines:
        machines.machines[1].snapshot, machines.machines[2].snapshot = sent, snapshot()
        result = await snapshot_of(machines, tmp_path)
    assert result.member == "cp-3" and len(list(tmp_path.iterdir())) == 1
