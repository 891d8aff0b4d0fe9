"""`talos-stacks etcd` against simulated nodes with real etcd."""

from pathlib import Path

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.models import ClusterMember
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from tests.advice.reading import arguments_of, named_in
from tests.cli.machines import IDENTITY, Commands, is_healthy, is_leaderless, member, succeed
from tests.compatibility.pins import assert_pinned_keys
from tests.components.changes.support import warnings_for
from tests.docs.outputs import assert_documented
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture
def commands(cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Commands:
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    return runner


async def test_snapshot_is_encrypted_and_saved_to_the_backup_location(commands: Commands) -> None:
    await member(commands.lab, "cp1").put("canary", b"sings a song that nobody may read")
    result = await commands.json("etcd", "snapshot")
    assert_pinned_keys("etcd snapshot", result)
    (saved,) = (commands.folder / "backups").iterdir()
    assert result["where"] == f"backups/{saved.name}" and saved.name.startswith("demo-")
    assert b"nobody may read" not in saved.read_bytes()
    with saved.open("rb") as file:
        encrypted = SnapshotFile(file, IDENTITY)
        assert encrypted.check().sha256 == result["sha256"]
        assert b"nobody may read" in b"".join([piece async for piece in encrypted.chunks()])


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


async def test_corrupt_member_is_not_defragmented(commands: Commands) -> None:
    identity = int((await commands.json("etcd", "status"))["members"][0]["id"], 16)
    alarm = {"memberID": str(identity), "alarm": "CORRUPT"}
    await member(commands.lab, "cp1").call("/v3/maintenance/alarm", {"action": "ACTIVATE", **alarm})
    since = len(commands.lab.journal.events("etcd-defragmented"))
    code, _, err = await commands.run("etcd", "defragment", "--disarm")
    await member(commands.lab, "cp1").call("/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    assert code == 1 and "has a CORRUPT alarm: its data is damaged" in err
    assert len(commands.lab.journal.events("etcd-defragmented")) == since


async def test_member_down_blocks_defragment_but_not_snapshot(commands: Commands) -> None:
    commands.cluster["rollout"]["timeout"] = 8
    await commands.lab.named("cp3").power_off()
    result = await commands.json("etcd", "status", code=2)
    assert [row["dbSize"] for row in result["members"] if row["member"] == "cp3"] == [None]
    assert any(line.startswith("the state of cp3 is unknown") for line in result["findings"])
    assert_documented("etcd-snapshot", await succeed(commands, "etcd", "snapshot"))
    since = len(commands.lab.journal.events("etcd-defragmented"))
    code, _, err = await commands.run("etcd", "defragment")
    assert code == 1 and "cp3 is unknown" in err
    assert len(commands.lab.journal.events("etcd-defragmented")) == since
    await commands.lab.named("cp3").power_on()
    await until(lambda: is_healthy(commands.lab, "cp3"), "cp3 is back")


async def test_key_is_created_once_and_stored_as_a_secret(commands: Commands, monkeypatch: pytest.MonkeyPatch) -> None:
    secrets: dict[str, str] = {}
    monkeypatch.setattr("talos_stacks.engine.backend.secret_config", lambda _: secrets)
    monkeypatch.setattr("talos_stacks.engine.backend.set_secret", lambda _, key, value: secrets.update({key: value}))
    code, out, err = await commands.run("etcd", "key")
    assert code == 0 and list(secrets) == ["snapshotIdentity"]
    assert out.strip() == settings.recipient_of(secrets["snapshotIdentity"])
    assert secrets["snapshotIdentity"] not in out + err
    assert await commands.run("etcd", "key") == (0, out, "")


async def test_restore_rejects_healthy_quorum_wrong_file_and_wrong_key(
    commands: Commands, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No node may be reset."""
    good = commands.folder / "good.db.age"
    assert (await commands.run("etcd", "snapshot", "--out", str(good)))[0] == 0
    wrong = commands.folder / "wrong"
    key = commands.folder / "key"
    key.write_text(settings.new_identity())
    cut = commands.folder / "cut"
    cut.write_bytes(good.read_bytes()[:-5000])
    wrong.write_bytes(b"hello\n" * 1000)
    since = len(commands.lab.journal.events("reset"))
    for arguments, message in (
        ((str(wrong),), "the data is not an etcd snapshot"),
        ((str(cut),), "it is truncated or corrupt"),
        ((str(commands.folder / "none"),), "cannot read"),
        ((str(good), "--identity", str(key)), "is not encrypted to this stack's key"),
        ((str(good),), "etcd still has a leader; nothing was changed"),
        ((str(good), "--lost", "cp2", "--lost", "cp3"), "etcd still has a leader; nothing was changed"),
        ((str(good), "--lost", "cp1", "--lost", "cp2", "--lost", "cp3"), "no control plane is left"),
    ):
        code, _, err = await commands.run("etcd", "restore", *arguments, "--yes")
        assert code == 1 and message in err, (arguments, err)
    await commands.lab.named("cp2").power_off()
    commands.cluster["rollout"]["timeout"] = 20
    code, _, err = await commands.run("etcd", "restore", str(good), "--yes")
    assert code == 1 and "etcd still has a leader" in err
    await commands.lab.named("cp3").power_off()
    await until(lambda: is_leaderless(commands.lab, "cp1"), "cp1 has no leader")
    code, _, err = await commands.run("etcd", "restore", str(good), "--yes")
    assert code == 1 and "cannot prove that etcd has lost quorum" in err
    assert "cp2: no connection" in err and "cp3: no connection" in err
    assert len(commands.lab.journal.events("reset")) == since
    await assert_status_reports_lost_quorum(commands)
    cp1 = commands.lab.named("cp1")
    await cp1.power_off()
    await cp1.power_on()
    await until(lambda: cp1.session and cp1.session.etcd and cp1.session.etcd.state == "Running", "cp1 starts etcd")
    await until(lambda: cp1.session.etcd.message == "context deadline exceeded", "its first health check fails")
    result = await commands.json("etcd", "status", code=2)
    assert result["findings"][0].startswith("quorum is lost: etcd on cp1 has no leader")
    assert result["members"][0]["raftIndex"] is None, "a member that has never had a leader serves no status"
    assert not any("is not a voting member" in finding for finding in result["findings"]), "no member list was read"
    for name in ("cp2", "cp3"):
        await commands.lab.named(name).power_on()
        await until(lambda: is_healthy(commands.lab, name), f"{name} is back")  # noqa: B023


async def assert_status_reports_lost_quorum(commands):
    """cp2 and cp3 are off."""
    advice = "quorum is lost: etcd on cp1 has no leader; bring back etcd on cp2, cp3; "
    result = await commands.json("etcd", "status", code=2)
    assert [(row["member"], row["role"], bool(row["raftIndex"])) for row in result["members"]] == [
        ("cp1", "voter", True),
        ("cp2", None, False),
        ("cp3", None, False),
    ]
    assert (
        result["findings"][0].startswith(advice) and "restore SNAPSHOT --lost cp2 --lost cp3" in result["findings"][0]
    )
    code, out, _ = await commands.run("status", "--talosconfig", str(await commands.write_talosconfig()))
    assert code == 2 and "; etcd has lost quorum;" in out and f"etcd: {advice}" in out
    assert_documented("status-lost-quorum", out)


async def test_interrupted_restore_resumes_and_recovers_every_key(
    commands: Commands, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.restore.LEADERLESS_SECONDS", 2.0)
    for number in range(100):
        await member(commands.lab, "cp1").put(f"canary/{number}", str(number).encode())
    good = commands.folder / "good.db.age"
    assert (await commands.run("etcd", "snapshot", "--out", str(good)))[0] == 0
    await member(commands.lab, "cp1").put("canary/late", b"lost")
    for name in ("cp2", "cp3"):
        await commands.lab.named(name).power_off()
    await until(lambda: is_leaderless(commands.lab, "cp1"), "cp1 has no leader")
    await commands.lab.named("cp2").power_on()
    commands.lab.faults.set("cp2", "etcd-lost")

    code, _, err = await commands.run("etcd", "restore", str(good), "--lost", "cp3")
    assert code == 1 and "all of these nodes will lose their etcd data" in err and "confirm it with --yes" in err
    assert "all of /var (the EPHEMERAL partition) is erased on cp1" in err and "run workloads" not in err
    assert_documented("etcd-restore-question", err)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("talos_stacks.engine.cluster.restore_checks.RestoreCheckpoint.write", interrupt)
        await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("talos_stacks.lifecycle.snapshots.restore.wait_for_control_planes", interrupt)
        await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    commands.lab.faults.clear("cp2")
    (advice,) = warnings_for(lambda cluster: cluster.update(bootstrap={"recoverFrom": str(good)}))
    option = named_in(advice, r"add `(\S+) NAME` for each one that is dead")
    code, out, err = await commands.run(*arguments_of(advice, "etcd restore"), option, "cp3", "--yes")
    assert code == 0, err
    assert "must never come back with its old data; rebuild it with `talos-stacks replace cp3 --stack" in out
    assert_documented("etcd-restore-done", out)
    result = await member(commands.lab, "cp1").range("canary/")
    assert result == {f"canary/{number}": str(number).encode() for number in range(100)}
    assert sorted(item.name for item in await member(commands.lab, "cp2").members()) == ["cp1", "cp2"]
    assert len(commands.lab.journal.events("etcd-restored")) == 1
    assert list((commands.folder / "backups").glob("demo-before-restore-*")), "the database is copied without quorum"
    assert not list((commands.folder / "state/talos-stacks").glob("restore-*"))
    code, _, err = await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    assert code == 1 and "etcd still has a leader" in err


def interrupt(*_: object, **__: object) -> None:
    raise KeyboardInterrupt
