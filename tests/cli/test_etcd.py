"""`talos-stacks etcd` against simulated nodes with real etcd."""

from pathlib import Path

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.models import ClusterMember
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.simulator.machine.etcd_client import EtcdError, to_base64
from tests.cli.machines import IDENTITY, Commands, fail, member, raise_alarm, succeed
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.simulator.machine.lab import Lab

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
CONTROL_PLANES = ("cp1", "cp2", "cp3")


@pytest.fixture
def commands(cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Commands:
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    return runner


async def plaintext(path: Path) -> bytes:
    with path.open("rb") as file:
        snapshot = SnapshotFile(file, IDENTITY)
        snapshot.check()
        return b"".join([chunk async for chunk in snapshot.chunks()])


async def test_snapshot_is_encrypted_and_saved_to_the_backup_location(commands: Commands) -> None:
    await member(commands.lab, "cp1").put("canary", b"sings a song that nobody may read")
    result = await commands.json("etcd", "snapshot")
    assert_pinned_keys("etcd snapshot", result)
    (saved,) = (commands.folder / "backups").iterdir()
    assert result["where"] == f"backups/{saved.name}" and saved.name.startswith("demo-")
    assert b"nobody may read" not in saved.read_bytes()
    with saved.open("rb") as file:
        assert SnapshotFile(file, IDENTITY).check().sha256 == result["sha256"]
    assert b"nobody may read" in await plaintext(saved)


async def test_snapshot_in_a_pod_needs_a_location_that_lasts(commands, monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    code, _, err = await commands.run("etcd", "snapshot")
    assert code == 1 and "s3://BUCKET" in err and not (commands.folder / "backups").exists()
    assert (await commands.run("etcd", "snapshot", "--out", str(commands.folder / "artifact.db.age")))[0] == 0


@pytest.mark.parametrize(
    ("role", "command"), [("os:etcd:backup", "snapshot"), ("os:reader", "status"), ("os:operator", "defragment")]
)
async def test_documented_role_is_enough(commands, role, command):
    code, out, err = await commands.run("etcd", command, "--talosconfig", str(await commands.write_talosconfig(role)))
    assert code == 0, out + err


async def test_discovery_distinguishes_control_planes_from_workers(cluster):
    async with Client(cluster.named("cp1").hardware.address, cluster.credentials()) as client:
        members = {member.hostname: member for member in await client.cluster_members()}
    assert members["cp2"] == ClusterMember("cp2", (f"{cluster.network}.12",), is_control_plane=True)
    assert not members["w1"].is_control_plane


async def test_stack_decrypts_a_snapshot_for_other_recipients(commands: Commands) -> None:
    commands.config["snapshotIdentity"] = stored = settings.new_identity()
    where = (await commands.json("etcd", "snapshot"))["where"]
    for identity in (IDENTITY, stored, settings.derive_identity(commands.lab.secrets.etcd.key)):
        with (commands.folder / where).open("rb") as file:
            assert SnapshotFile(file, identity).check().size


async def test_without_the_state_only_an_admin_has_the_own_key(commands: Commands) -> None:
    del commands.cluster["backup"]
    talosconfig = str(await commands.write_talosconfig("os:etcd:backup"))
    code, _, err = await commands.run("etcd", "snapshot", "--talosconfig", talosconfig)
    assert code == 1 and "backup.recipients: is missing" in err
    talosconfig = str(await commands.write_talosconfig("os:admin"))
    where = (await commands.json("etcd", "snapshot", "--talosconfig", talosconfig))["where"]
    with (commands.folder / where).open("rb") as file:
        assert SnapshotFile(file, settings.derive_identity(commands.lab.secrets.etcd.key)).check().size


async def test_out_file_is_replaced_atomically_and_only_with_force(commands: Commands) -> None:
    target = commands.folder / "mine.db.age"
    target.write_bytes(b"old")
    code, _, err = await commands.run("etcd", "snapshot", "--out", str(target))
    assert code == 1 and "overwrite it with --force" in err and target.read_bytes() == b"old"
    assert (await commands.run("etcd", "snapshot", "--out", str(target), "--force"))[0] == 0
    with target.open("rb") as file:
        SnapshotFile(file, IDENTITY).check()
    assert not list(commands.folder.glob(".mine*"))


async def test_decrypted_snapshot_is_private_and_never_overwrites(commands: Commands) -> None:
    encrypted, identity, plaintext = (commands.folder / name for name in ("sealed.db.age", "identity", "clear.db"))
    identity.write_text(IDENTITY)
    assert (await commands.run("etcd", "snapshot", "--out", str(encrypted)))[0] == 0
    arguments = ("etcd", "decrypt", str(encrypted), str(plaintext), "--identity", str(identity))
    code, out, err = await commands.run(*arguments)
    assert code == 0 and "sha256" in out, err
    assert plaintext.stat().st_mode & 0o777 == 0o600
    with plaintext.open("rb") as file:
        assert SnapshotFile(file, "").check().size == plaintext.stat().st_size
    code, _, err = await commands.run(*arguments)
    assert code == 1 and "clear.db: File exists" in err


async def test_snapshot_requires_valid_recipients(commands: Commands) -> None:
    backup = commands.cluster.pop("backup")
    wrong = backup["recipients"][0]
    wrong = wrong[:-1] + ("q" if wrong[-1] != "q" else "p")
    commands.cluster["backup"] = {**backup, "recipients": [wrong]}
    code, _, err = await commands.run("etcd", "snapshot")
    assert code == 1 and "Pulumi.demo.yaml" in err and "has an invalid checksum" in err
    assert not (commands.folder / "backups").exists()


async def test_status_shows_sizes_and_raft_position_of_all_members(commands: Commands) -> None:
    result = await commands.json("etcd", "status")
    assert_pinned_keys("etcd status", result)
    rows = {row["member"]: row for row in result["members"]}
    assert sorted(rows) == ["cp1", "cp2", "cp3"] and result["findings"] == []
    assert sorted(row["role"] for row in rows.values()) == ["leader", "voter", "voter"]
    for row in rows.values():
        assert row["dbSize"] >= row["dbSizeInUse"] > 0
        assert row["raftIndex"] >= row["raftAppliedIndex"] > 0 and row["raftTerm"] > 0
        assert row["version"].startswith("3.") and row["alarms"] == row["errors"] == []
    code, out, _ = await commands.run("etcd", "status")
    assert code == 0 and out.splitlines()[0].split()[:5] == ["MEMBER", "ID", "ROLE", "DB", "SIZE"]


async def test_defragment_does_the_leader_last_and_disarms_on_request(commands: Commands) -> None:
    for _ in range(20):
        await member(commands.lab, "cp1").put("filling", bytes(200_000))
    revision = int((await member(commands.lab, "cp1").status())["header"]["revision"])
    await member(commands.lab, "cp1").call("/v3/kv/compaction", {"revision": str(revision), "physical": True})
    before = await commands.json("etcd", "status")
    leader = next(row for row in before["members"] if row["role"] == "leader")
    alarm = {"action": "ACTIVATE", "memberID": str(int(leader["id"], 16)), "alarm": "NOSPACE"}
    await member(commands.lab, "cp1").call("/v3/maintenance/alarm", alarm)
    full = await commands.json("etcd", "status", code=2)
    assert [row["member"] for row in full["members"] if row["alarms"] == ["NOSPACE"]] == [leader["member"]]
    assert_documented("etcd-full", (await commands.run("etcd", "status"))[1].replace(leader["member"], "cp1"))
    since = len(commands.lab.journal.events("etcd-defragmented"))
    code, out, err = await commands.run("etcd", "defragment")
    assert code == 0, err
    order = [entry["machine"] for entry in commands.lab.journal.events("etcd-defragmented")[since:]]
    assert sorted(order) == ["cp1", "cp2", "cp3"] and order[-1] == leader["member"]
    assert [line.split(":")[0] for line in out.splitlines()] == order
    assert_documented("etcd-defragment", out)
    after = await commands.json("etcd", "status", code=2)
    assert all(row["dbSize"] < leader["dbSize"] / 2 for row in after["members"])
    assert (await commands.run("etcd", "defragment", "--disarm"))[0] == 0
    assert (await commands.json("etcd", "status"))["findings"] == []


async def test_key_is_created_once_and_stored_as_a_secret(commands: Commands, monkeypatch: pytest.MonkeyPatch) -> None:
    secrets: dict[str, str] = {}
    monkeypatch.setattr("talos_stacks.engine.backend.secret_config", lambda _: secrets)
    monkeypatch.setattr("talos_stacks.engine.backend.set_secret", lambda _, key, value: secrets.update({key: value}))
    code, out, err = await commands.run("etcd", "key")
    assert code == 0 and list(secrets) == ["snapshotIdentity"]
    assert out.strip() == settings.recipient_of(secrets["snapshotIdentity"])
    assert secrets["snapshotIdentity"] not in out + err
    assert await commands.run("etcd", "key") == (0, out, "")


async def test_rejoin_repairs_the_corrupt_member_and_no_other(commands):
    lab, old = commands.lab, commands.lab.named("cp2").member
    await member(lab, "cp1").put("kept", b"yes")
    await raise_alarm(lab, "CORRUPT", "cp2")
    assert_documented("etcd-corrupt-member", (await commands.run("etcd", "status"))[1])
    assert "runs no etcd" in await fail(commands, "etcd", "rejoin", "w1", "--yes")
    assert "run `talos-stacks etcd rejoin cp2`" in await fail(commands, "etcd", "rejoin", "cp3", "--yes")
    assert "repairs nothing" in await fail(commands, "etcd", "disarm")
    output = await succeed(commands, "etcd", "rejoin", "cp2", "--yes")
    assert "cleared the CORRUPT alarm" in output and "etcd snapshot from cp2" not in output
    assert_documented("etcd-rejoin", output)
    assert lab.named("cp2").member != old and await member(lab, "cp2").get("kept") == b"yes"
    for event in ("node-cordoned", "reset", "node-uncordoned"):
        assert [entry["machine"] for entry in lab.events(event)] == ["cp2"], event
    assert lab.events("violation") == []


async def test_restore_goes_back_in_time_and_saves_the_current_data(commands, default_snapshots):
    """The snapshot has an alarm, lacks a worker's Node and has a removed one, and `backup.to` cannot be written."""
    lab, snapshot = commands.lab, str(commands.folder / "old.db.age")
    nodes = lab.named("cp1").session.kubeapi.nodes
    await nodes.delete("w1")
    await nodes.put("w0", {"metadata": {"name": "w0"}, "status": {}})
    await raise_alarm(lab, "NOSPACE", "cp1")
    await succeed(commands, "etcd", "snapshot", "--out", snapshot)
    await succeed(commands, "etcd", "disarm")
    await member(lab, "cp1").put("late", b"written after the snapshot")
    commands.cluster["backup"]["to"] = "Pulumi.yaml/snapshots"
    seen = (await member(lab, "cp1").header())["revision"]
    restore = ("etcd", "restore", snapshot, "--discard-current")
    assert "WARNING: etcd has a leader" in await fail(commands, *restore)
    for name in ("cp2", "cp3"):
        lab.faults.set(name, "refuse")
    error = await fail(commands, *restore, "--yes", "--lost=cp2", "--lost=cp3")
    for name in ("cp2", "cp3"):
        lab.faults.clear(name)
    assert "etcd has its leader through a node in --lost" in error
    output = await succeed(commands, *restore, "--yes")
    assert "cleared the NOSPACE alarm" in output and "has a Node again" in output
    assert output.count("kubectl delete node") == 1 and "kubectl delete node w0" in output
    assert await lab.named("cp1").session.kubeapi.nodes.one("w1")
    assert [await member(lab, name).get("late") for name in CONTROL_PLANES] == [None] * 3
    for name in CONTROL_PLANES:  # A client that resumes at a discarded revision must list again.
        with pytest.raises(EtcdError, match="has been compacted"):
            await member(lab, name).call("/v3/kv/range", {"key": to_base64("late"), "revision": int(seen) + 10**6})
    await member(lab, "cp1").put("writable", b"again")
    (saved,) = (commands.folder / "backups").rglob("demo-before-restore-*")
    assert b"written after the snapshot" in await plaintext(saved)
