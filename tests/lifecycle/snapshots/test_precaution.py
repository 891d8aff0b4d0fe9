"""The snapshot that a stack without settings takes of the cluster in memory."""

import subprocess
from dataclasses import replace

import pytest

from talos_stacks.core.internal_variables import REHEARSAL_FOLDER
from talos_stacks.lifecycle.health.etcd import DATA
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.create import newest_data_first, newest_snapshot_time
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.precaution import Precaution, expired_snapshots
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.machinery import generate_secrets
from talos_stacks.topology import TopologyError, load
from tests.e2e.support.small import small_cluster
from tests.lifecycle.snapshots.files import cluster_snapshot
from tests.memory_cluster.errors import LostConnectionError

OWN = OwnKeys(generate_secrets("v1.6").etcd)


def topology_of(**settings):
    return load(small_cluster("bare-metal") | {"name": "demo"} | settings, stack="prod")


def automatic(day, hour):
    return f"demo-202001{day:02}T{hour:02}0000Z.auto.db.age"


def plaintext(path):
    with path.open("rb") as file:
        opened = SnapshotFile(file, OWN.identity)
        return opened.read_at(0, opened.check().size)


@pytest.fixture
def precaution(memory, tmp_path, default_snapshots):
    memory.etcd.snapshot = cluster_snapshot([])
    target = SnapshotTarget.of(topology_of(), tmp_path, OWN)
    return Precaution("step", target, memory.control_planes, [memory.credentials], memory.wait_options())


async def test_snapshot_is_private_ignored_by_git_and_opens_with_the_machine_secrets(precaution, memory, tmp_path):
    assert await precaution.take()
    (saved,) = (tmp_path / "backups/prod").glob("demo-2*.db.age")
    assert saved.read_bytes().startswith(b"age-encryption.org") and plaintext(saved) == memory.etcd.snapshot
    assert [path.stat().st_mode & 0o777 for path in (saved.parent, saved)] == [0o700, 0o600]
    assert newest_snapshot_time("demo", precaution.target.storage)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    assert subprocess.check_output(["git", "status", "--porcelain"], cwd=tmp_path) == b""


@pytest.mark.parametrize(("settings", "left"), [({}, 5), ({"backup": {"to": "backups/prod"}}, 20)])
async def test_only_automatic_snapshots_in_the_default_folder_expire(precaution, tmp_path, settings, left):
    folder = tmp_path / "backups/prod"
    folder.mkdir(parents=True)
    others = ["demo-20190101T000000Z.db.age", "demo-before-destroy-20190101T000000Z.db.age", "a" + automatic(1, 1)]
    for name in (*others, *(automatic(1, hour) for hour in range(20))):
        (folder / name).touch()
    await replace(precaution, target=SnapshotTarget.of(topology_of(**settings), tmp_path, OWN)).take()
    assert len(list(folder.glob("demo-2020*"))) == left and all((folder / name).exists() for name in others)


def test_repeated_attempts_do_not_displace_the_first_snapshot_of_a_day():
    names = [automatic(day, hour) for day in range(1, 10) for hour in range(10)]
    kept = sorted(set(names) - set(expired_snapshots("demo", reversed(names))))
    assert kept == [*(automatic(day, 0) for day in range(5, 10)), *(automatic(9, hour) for hour in range(5, 10))]


async def test_without_quorum_a_database_file_is_copied(precaution, memory, tmp_path):
    memory["cp1"].stop_etcd()
    memory["cp2"].stop_etcd()
    memory["cp3"].files[DATA] = memory.etcd.snapshot[:-32]
    assert not await precaution.take()
    (saved,) = (tmp_path / "backups/prod").glob("demo-without-quorum-*")
    assert plaintext(saved) == memory.etcd.snapshot


async def test_copy_that_fails_does_not_block_a_repair(precaution, memory, tmp_path):
    memory["cp1"].stop_etcd()
    memory["cp2"].stop_etcd()
    (tmp_path / "backups").touch()
    assert not await precaution.take()


def test_derived_key_never_changes_and_ignores_line_breaks():
    recipient = "age1tn6qfjcrdq33fp0q73dlwqayk8dylacn3p7z9f4eljqzsvaeg4fsmtm9vp"
    for text in (
        "-----BEGIN X-----\nYWJj\nZGVm\n-----END X-----\n",
        "-----BEGIN X-----\r\nYWJjZGVm\r\n-----END X-----",
    ):
        assert settings.recipient_of(settings.derive_identity(text)) == recipient


@pytest.mark.parametrize("value", [True, 0, "false"])
def test_only_false_opts_out(value):
    assert topology_of(backup=False).backup is False
    with pytest.raises(TopologyError, match=r"^backup: ") as raised:
        topology_of(backup=value)
    assert len(raised.value.findings) == 1


async def test_no_copy_is_attempted_without_a_connection(precaution, memory):
    memory.fail("*", LostConnectionError())
    assert not await precaution.take()
    (warning,) = memory.warnings
    assert "continues without an etcd snapshot" in warning and not memory.requests("Read")


@pytest.mark.parametrize(("is_reachable", "fix"), [(True, "repair etcd"), (False, "restore the connection")])
async def test_step_that_needs_etcd_stops_without_a_voter(precaution, memory, is_reachable, fix):
    for node in memory.control_planes:
        memory[node.name].stop_etcd()
        memory[node.name].is_reachable = is_reachable
    with pytest.raises(SnapshotError, match=f"needs an etcd snapshot first; {fix}"):
        await replace(precaution, needs_etcd=True).take()


async def test_member_that_has_applied_the_most_is_copied_first(memory):
    applied = {"cp2": 0, "cp3": 7}
    memory.add("old", "controlplane", has_talos=False)
    memory["cp1"].power_off()
    memory.handlers["EtcdStatus"] = lambda machine, _: {"member_status": {"raft_applied_index": applied[machine.name]}}
    ordered = await newest_data_first(memory.control_planes, memory.credentials, memory.wait_options())
    assert [node.name for node in ordered] == ["cp3", "cp2", "cp1"]


@pytest.mark.parametrize(
    ("backup", "rehearsal", "to", "is_default"),
    [
        ({"recipients": [OWN.recipients[0]]}, "", "backups/prod", True),
        ({"to": "s3://bucket/prod"}, "", "s3://bucket/prod", False),
        ({"to": "s3://bucket/prod"}, "lab", "lab", False),
    ],
    ids=["only recipients", "bucket", "rehearsal"],
)
@pytest.mark.usefixtures("default_snapshots")
def test_only_a_real_run_stores_snapshots_in_the_configured_place(
    tmp_path, monkeypatch, backup, rehearsal, to, is_default
):
    monkeypatch.setenv(REHEARSAL_FOLDER, rehearsal)
    storage = settings.storage_for(topology_of(backup=backup), tmp_path)
    assert (storage.to, storage.is_default) == (to, is_default)
