"""What `etcd restore` proves before it erases anything, with real etcd."""

import asyncio
import io
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest
import pytest_asyncio

from talos_stacks.cli.commands.etcd import restore
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots import bolt
from talos_stacks.lifecycle.snapshots.content import Member, fingerprints, format_cas
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.revision import with_new_revision
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from tests.cli.machines import IDENTITY, Commands, is_healthy, member
from tests.simulator.machine.lab import etcd, running, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
LOST = ("--lost=cp2", "--lost=cp3")


@pytest.fixture
def commands(cluster, tmp_path, monkeypatch):
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.restore.LEADERLESS_SECONDS", 0.0)
    return runner


@pytest_asyncio.fixture(loop_scope="module")
async def own(commands):
    """A snapshot of the cluster."""
    path = str(commands.folder / "own.db.age")
    assert (await commands.run("etcd", "snapshot", "--out", path))[0] == 0
    return path


async def snapshot_of_another_cluster(folder: Path, secrets=None) -> str:
    """Return a plaintext snapshot, as talosctl writes it, of a cluster whose only node is called cp1 too."""
    folder.mkdir()
    async for lab in running(folder, etcd()):
        lab.secrets = secrets or lab.secrets
        machine = await lab.in_maintenance("cp1", 11)
        await lab.apply(machine, lab.configuration("cp1"))
        await lab.bootstrap(machine)
        await until(lambda: lab.events("kubelet-joined"), "the Node")  # noqa: B023
        await member(lab, "cp1").put("owner", b"the other cluster")
        (folder / "other.db").write_bytes(await member(lab, "cp1").snapshot())
    return str(folder / "other.db")


async def rejected(commands, *arguments):
    code, out, err = await commands.run("etcd", "restore", *arguments)
    assert code == 1 and not commands.lab.events("reset"), out + err
    return err


async def with_raised_revision(data, report=pytest.fail):
    snapshot = SnapshotFile(io.BytesIO(data), "")
    snapshot.check(skip_hash=True)
    return b"".join([chunk async for chunk in with_new_revision(snapshot, report)()])


def bucket_of(data, name):
    return bolt.read_bucket(lambda offset, length: data[offset : offset + length], name)


def cas_of(secrets):
    return fingerprints((secrets.k8s.crt + secrets.k8s_aggregator.crt).encode())


async def test_origin_is_read_from_a_snapshot_and_from_a_copied_database(commands, own):
    lab, copy = commands.lab, commands.folder / "copy.db"
    copy.write_bytes((lab.named("cp1").directory / "etcd/member/snap/db").read_bytes())
    names = ("cp1", "cp2", "cp3")
    members = tuple(Member(name, (lab.named(name).hardware.address,), lab.named(name).member) for name in names)
    for path in (Path(own), copy):
        with path.open("rb") as file:
            snapshot = SnapshotFile(file, IDENTITY)
            snapshot.check(skip_hash=True)
            assert (snapshot.origin().cas, snapshot.origin().members) == (cas_of(lab.secrets), members)


async def test_bucket_is_read_and_checked_through_branches_and_overflow_pages(cluster):
    values = [bytes([number]) * 9000 for number in range(1, 20)]
    for value in values:
        await member(cluster, "cp1").put("large", value)
    data = await member(cluster, "cp1").snapshot()
    records = bucket_of(data, b"key").values()
    assert [record[-9000:] for record in records if record.startswith(b"\x0a\x05large")] == values
    assert await with_raised_revision(data)
    page_size = int.from_bytes(data[24:28], "little")
    # Free pages can have older copies, so every leaf page with a large value is lost.
    pages = [data[offset : offset + page_size] for offset in range(0, len(data) - 32, page_size)]
    broken = b"".join(bytes(page_size) if b"\x0a\x05large" in page else page for page in pages)
    with pytest.raises(SnapshotError, match=r"page \d+ is missing or damaged"):
        await with_raised_revision(broken)


@pytest.mark.parametrize("is_copy", [False, True])
async def test_etcd_accepts_the_raised_revision_and_keeps_every_record(cluster, tmp_path, is_copy):
    data = await member(cluster, "cp1").snapshot()
    if is_copy:  # A database file has no hash, and ends with unused pages.
        data = data[:-32] + bytes(16384)
    first = await with_raised_revision(data)
    second = await with_raised_revision(data)
    (tmp_path / "raised.db").write_bytes(first)
    for command in (["status"], ["restore", f"--data-dir={tmp_path / 'data'}"]):  # Talos runs both
        subprocess.run([cluster.simulation.etcdutl, "snapshot", *command, tmp_path / "raised.db"], check=True)
    for name in (b"key", b"members", b"lease"):
        assert bucket_of(first, name) == bucket_of(data, name)
    assert bucket_of(first, b"meta")[b"finishedCompactRev"] > max(bucket_of(data, b"key"))
    assert bucket_of(second, b"meta")[b"finishedCompactRev"] > bucket_of(first, b"meta")[b"finishedCompactRev"]


@pytest.mark.parametrize("page", [0, 1])
async def test_database_with_one_damaged_meta_page_is_restored_from_the_other(cluster, tmp_path, page):
    data, warnings = bytearray((await member(cluster, "cp1").snapshot())[:-32]), []
    page_size = int.from_bytes(data[24:28], "little")
    data[page * page_size + 72] ^= 1  # the checksum
    raised = await with_raised_revision(bytes(data), warnings.append)
    (tmp_path / "raised.db").write_bytes(raised)
    subprocess.run([cluster.simulation.etcdutl, "snapshot", "status", tmp_path / "raised.db"], check=True)
    assert bucket_of(raised, b"meta")[b"finishedCompactRev"] > max(bucket_of(raised, b"key"))
    assert "one meta page" in warnings[0]


async def test_snapshot_of_another_cluster_is_rejected_with_and_without_the_state(commands, tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.stack_state.read_if_available", lambda _: None)
    other = await snapshot_of_another_cluster(tmp_path / "other")
    talosconfig = str(await commands.write_talosconfig("os:admin"))
    for credentials in ((), ("--talosconfig", talosconfig)):
        error = await rejected(commands, other, "--discard-current", "--yes", *credentials)
        assert "does not prove that it belongs to the cluster demo" in error and "add --from-other-cluster" in error
        assert f"but the cluster's are {format_cas(cas_of(commands.lab.secrets))};" in error


@pytest.mark.parametrize("options", [(), ("--discard-current",)])
async def test_members_that_return_during_the_question_stop_the_restore(commands, own, monkeypatch, options):
    lab, loop = commands.lab, asyncio.get_running_loop()

    async def bring_back():
        for name in ("cp2", "cp3"):
            await lab.named(name).power_on()
        for name in ("cp1", "cp2", "cp3"):
            await until(lambda: is_healthy(lab, name), f"{name} is back")  # noqa: B023

    async def is_leaderless():
        return not int((await member(lab, "cp1").status()).get("leader", 0))

    for name in ("cp2", "cp3"):
        await lab.named(name).power_off()
    await until(is_leaderless, "cp1 has no leader")
    monkeypatch.setattr(restore, "confirm", lambda *_: asyncio.run_coroutine_threadsafe(bring_back(), loop).result())
    # The lock of a failed update does not delay the repair.
    monkeypatch.setattr("talos_stacks.engine.cluster.outages.require_unlocked", Mock(side_effect=PulumiError("locked")))
    error = await rejected(commands, own, *LOST, *options)
    assert "continuing without the stack's lock" in error
    assert ("cp2, cp3 still responds" if options else "etcd still has a leader") in error


async def test_snapshot_of_a_copy_with_the_same_secrets_needs_the_option(commands, tmp_path):
    lab = commands.lab
    other = await snapshot_of_another_cluster(tmp_path / "other", lab.secrets)
    error = await rejected(commands, other, "--discard-current", "--yes")
    assert f"but the cluster's are cp1 ({lab.network}.11), cp2" in error and "CAs" not in error
    question = await rejected(commands, other, "--discard-current", "--from-other-cluster")
    assert f"WARNING: {other} does not prove" in question and "confirm it with --yes" in question


@pytest.mark.exhaustive
async def test_snapshot_of_a_copy_is_restored_on_purpose(commands, tmp_path):
    lab = commands.lab
    other = await snapshot_of_another_cluster(tmp_path / "other", lab.secrets)
    code, _, err = await commands.run("etcd", "restore", other, "--discard-current", "--yes", "--from-other-cluster")
    assert code == 0, err
    assert await member(lab, "cp3").get("owner") == b"the other cluster"
