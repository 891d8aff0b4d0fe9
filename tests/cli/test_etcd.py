"""`talos-stacks etcd` against machines with real etcd: snapshots, status, defragmentation."""

from pathlib import Path

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.models import ClusterMember
from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.simulator.machine.etcd_client import Gateway
from tests.cli.machines import IDENTITY, Commands
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.test_etcd import state as etcd_state

pytestmark = [pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture
def commands(cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Commands:
    found = Commands(cluster, tmp_path / "checkout")
    found.known(monkeypatch)
    return found


def member(lab: Lab, name: str) -> Gateway:
    """The etcd of a machine, asked behind its back."""
    session = lab.named(name).session
    assert session and session.etcd
    return session.etcd.local()


async def test_a_snapshot_is_encrypted_where_the_stack_file_says(commands: Commands) -> None:
    await member(commands.lab, "cp1").put("canary", b"sings a song that nobody may read")
    found = await commands.json("etcd", "snapshot")
    (kept,) = (commands.folder / "backups").iterdir()
    assert found["where"] == f"backups/{kept.name}" and kept.name.startswith("demo-")
    assert b"nobody may read" not in kept.read_bytes()
    with kept.open("rb") as file:
        sealed = Sealed(file, IDENTITY)
        assert sealed.check().sha256 == found["sha256"]
        assert b"nobody may read" in b"".join([piece async for piece in sealed.pieces()])


@pytest.mark.parametrize(
    ("role", "command"), [("os:etcd:backup", "snapshot"), ("os:reader", "status"), ("os:operator", "defragment")]
)
async def test_documented_role_is_enough(commands, role, command):
    code, out, err = await commands.run("etcd", command, "--talosconfig", str(await commands.reader(role)))
    assert code == 0, out + err


async def test_discovery_tells_control_planes_from_workers(cluster):
    async with Client(cluster.named("cp1").hardware.address, cluster.credentials()) as client:
        members = {member.hostname: member for member in await client.cluster_members()}
    assert members["cp2"] == ClusterMember("cp2", (f"{cluster.network}.12",), is_control_plane=True)
    assert not members["w1"].is_control_plane


async def test_a_file_named_on_the_command_line_is_replaced_as_a_whole(commands: Commands) -> None:
    target = commands.folder / "mine.db.age"
    target.write_bytes(b"old")
    assert (await commands.run("etcd", "snapshot", "--out", str(target)))[0] == 0
    with target.open("rb") as file:
        Sealed(file, IDENTITY).check()
    assert not list(commands.folder.glob(".mine*"))


async def test_a_snapshot_in_clear_is_for_its_owner_alone_and_replaces_nothing(commands: Commands) -> None:
    sealed, identity, clear = (commands.folder / name for name in ("sealed.db.age", "identity", "clear.db"))
    identity.write_text(IDENTITY)
    assert (await commands.run("etcd", "snapshot", "--out", str(sealed)))[0] == 0
    given = ("etcd", "decrypt", str(sealed), str(clear), "--identity", str(identity))
    code, out, err = await commands.run(*given)
    assert code == 0 and "sha256" in out, err
    assert clear.stat().st_mode & 0o777 == 0o600
    with clear.open("rb") as file:
        assert Sealed(file, "").check().size == clear.stat().st_size
    code, _, err = await commands.run(*given)
    assert code == 1 and "clear.db: File exists" in err


async def test_without_recipients_nothing_is_taken(commands: Commands) -> None:
    backup = commands.cluster.pop("backup")
    code, _, err = await commands.run("etcd", "snapshot")
    assert code == 1 and "`talos-stacks etcd key --stack demo` makes a key" in err
    wrong = backup["recipients"][0]
    wrong = wrong[:-1] + ("q" if wrong[-1] != "q" else "p")
    commands.cluster["backup"] = {**backup, "recipients": [wrong]}
    code, _, err = await commands.run("etcd", "snapshot")
    assert code == 1 and "Pulumi.demo.yaml" in err and "is misspelt" in err
    assert not (commands.folder / "backups").exists()


async def test_status_has_every_member_with_its_sizes_and_its_place_in_the_log(commands: Commands) -> None:
    found = await commands.json("etcd", "status")
    rows = {row["member"]: row for row in found["members"]}
    assert sorted(rows) == ["cp1", "cp2", "cp3"] and found["findings"] == []
    assert sorted(row["role"] for row in rows.values()) == ["leader", "voter", "voter"]
    for row in rows.values():
        assert row["dbSize"] >= row["dbSizeInUse"] > 0
        assert row["raftIndex"] >= row["raftAppliedIndex"] > 0 and row["raftTerm"] > 0
        assert row["version"].startswith("3.") and row["alarms"] == row["errors"] == []
    code, out, _ = await commands.run("etcd", "status")
    assert code == 0 and out.splitlines()[0].split()[:5] == ["MEMBER", "ID", "ROLE", "DB", "SIZE"]


async def test_a_full_database_is_defragmented_the_leader_last_and_disarmed_when_asked(commands: Commands) -> None:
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
    after = await commands.json("etcd", "status", code=2)
    assert all(row["dbSize"] < leader["dbSize"] / 2 for row in after["members"])
    assert (await commands.run("etcd", "defragment", "--disarm"))[0] == 0
    assert (await commands.json("etcd", "status"))["findings"] == []


async def test_a_damaged_member_is_not_defragmented(commands: Commands) -> None:
    identity = int((await commands.json("etcd", "status"))["members"][0]["id"], 16)
    alarm = {"memberID": str(identity), "alarm": "CORRUPT"}
    await member(commands.lab, "cp1").call("/v3/maintenance/alarm", {"action": "ACTIVATE", **alarm})
    since = len(commands.lab.journal.events("etcd-defragmented"))
    code, _, err = await commands.run("etcd", "defragment", "--disarm")
    await member(commands.lab, "cp1").call("/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    assert code == 1 and "raises CORRUPT: its data is damaged" in err
    assert len(commands.lab.journal.events("etcd-defragmented")) == since


async def test_with_a_member_down_it_is_named_snapshots_work_and_nothing_is_defragmented(commands: Commands) -> None:
    commands.cluster["rollout"]["timeout"] = 8
    await commands.lab.named("cp3").power_off()
    found = await commands.json("etcd", "status", code=2)
    assert [row["dbSize"] for row in found["members"] if row["member"] == "cp3"] == [None]
    assert any(line.startswith("cp3 is unknown") for line in found["findings"])
    assert (await commands.run("etcd", "snapshot"))[0] == 0
    since = len(commands.lab.journal.events("etcd-defragmented"))
    code, _, err = await commands.run("etcd", "defragment")
    assert code == 1 and "cp3 is unknown" in err
    assert len(commands.lab.journal.events("etcd-defragmented")) == since
    await commands.lab.named("cp3").power_on()
    await until(lambda: healthy(commands.lab, "cp3"), "cp3 is back")


async def healthy(lab: Lab, name: str) -> bool:
    session = lab.named(name).session
    return bool(session and session.etcd and session.etcd.healthy)


async def test_a_key_is_made_once_and_kept_as_a_secret(commands: Commands, monkeypatch: pytest.MonkeyPatch) -> None:
    kept: dict[str, str] = {}
    monkeypatch.setattr("talos_stacks.cli.backend.config", lambda _: kept)
    monkeypatch.setattr("talos_stacks.cli.backend.set_secret", lambda _, key, value: kept.update({key: value}))
    code, out, err = await commands.run("etcd", "key")
    assert code == 0 and list(kept) == ["snapshotIdentity"]
    assert out.strip() == keys.recipient_of(kept["snapshotIdentity"])
    assert f"backup: {{ recipients: [{out.strip()}], to: backups }}" in err
    assert kept["snapshotIdentity"] not in out + err
    commands.cluster["backup"]["recipients"].append(out.strip())
    assert await commands.run("etcd", "key") == (0, out, "")


async def test_a_living_quorum_a_wrong_file_and_a_wrong_key_are_refused(
    commands: Commands, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nothing is touched: no machine gets a call that changes it."""
    good = commands.folder / "good.db.age"
    assert (await commands.run("etcd", "snapshot", "--out", str(good)))[0] == 0
    wrong = commands.folder / "wrong"
    key = commands.folder / "key"
    key.write_text(keys.new_identity())
    cut = commands.folder / "cut"
    cut.write_bytes(good.read_bytes()[:-5000])
    wrong.write_bytes(b"hello\n" * 1000)
    since = len(commands.lab.journal.events("reset"))
    for arguments, said in (
        ((str(wrong),), "it is no snapshot of etcd"),
        ((str(cut),), "it is cut off or damaged"),
        ((str(commands.folder / "none"),), "cannot read"),
        ((str(good), "--identity", str(key)), "encrypted to other keys"),
        ((str(good),), "etcd lives: nothing was touched"),
        ((str(good), "--lost", "cp2", "--lost", "cp3"), "etcd lives: nothing was touched"),
        ((str(good), "--lost", "cp1", "--lost", "cp2", "--lost", "cp3"), "no control plane is left"),
    ):
        code, _, err = await commands.run("etcd", "restore", *arguments, "--yes")
        assert code == 1 and said in err, (arguments, err)
    await commands.lab.named("cp2").power_off()
    commands.cluster["rollout"]["timeout"] = 20
    code, _, err = await commands.run("etcd", "restore", str(good), "--yes")
    assert code == 1 and "etcd lives" in err
    await commands.lab.named("cp3").power_off()
    await until(lambda: leaderless(commands.lab, "cp1"), "cp1 knows no leader")
    code, _, err = await commands.run("etcd", "restore", str(good), "--yes")
    assert code == 1 and "not proven" in err and "cp2: no connection" in err and "cp3: no connection" in err
    assert len(commands.lab.journal.events("reset")) == since
    await status_reports_lost_quorum(commands)
    cp1 = commands.lab.named("cp1")
    await cp1.power_off()
    await cp1.power_on()
    await until(lambda: etcd_state(commands.lab, "cp1") == "Running", "cp1 starts etcd without quorum")
    await until(lambda: cp1.session.etcd.message == "context deadline exceeded", "its first health check fails")
    found = await commands.json("etcd", "status", code=2)
    assert found["findings"][0].startswith("quorum is lost: etcd on cp1 has no leader")
    assert found["members"][0]["raftIndex"] is None, "a member that has never had a leader serves no status"
    for name in ("cp2", "cp3"):
        await commands.lab.named(name).power_on()
        await until(lambda: healthy(commands.lab, name), f"{name} is back")  # noqa: B023


async def status_reports_lost_quorum(commands):
    """cp2 and cp3 are off."""
    advice = "quorum is lost: etcd on cp1 has no leader; bring back etcd on cp2, cp3; "
    found = await commands.json("etcd", "status", code=2)
    assert [(row["member"], row["role"], bool(row["raftIndex"])) for row in found["members"]] == [
        ("cp1", "voter", True),
        ("cp2", None, False),
        ("cp3", None, False),
    ]
    assert found["findings"][0].startswith(advice) and "restore SNAPSHOT --lost cp2 --lost cp3" in found["findings"][0]
    code, out, _ = await commands.run("status", "--talosconfig", str(await commands.reader()))
    assert code == 2 and "; etcd has lost quorum;" in out and f"etcd: {advice}" in out


async def leaderless(lab: Lab, name: str) -> bool:
    return int((await member(lab, name).status()).get("leader", 0)) == 0


async def test_a_lost_majority_is_restored_after_a_kill_too_and_has_every_key(
    commands: Commands, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.restore.HOLDS", 2.0)
    for number in range(100):
        await member(commands.lab, "cp1").put(f"canary/{number}", str(number).encode())
    good = commands.folder / "good.db.age"
    assert (await commands.run("etcd", "snapshot", "--out", str(good)))[0] == 0
    await member(commands.lab, "cp1").put("canary/late", b"lost")
    for name in ("cp2", "cp3"):
        await commands.lab.named(name).power_off()
    await until(lambda: leaderless(commands.lab, "cp1"), "cp1 knows no leader")
    await commands.lab.named("cp2").power_on()
    commands.lab.faults.set("cp2", "etcd-lost")

    code, _, err = await commands.run("etcd", "restore", str(good), "--lost", "cp3")
    assert code == 1 and "all of them lose what they have of etcd" in err and "confirm it with --yes" in err
    assert "all of /var (the EPHEMERAL partition) is erased on cp1" in err and "run workloads" not in err

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("talos_stacks.cli.etcd.restore._Note.write", killed)
        await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("talos_stacks.lifecycle.snapshots.restore.until_whole", killed)
        await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    commands.lab.faults.clear("cp2")
    code, out, err = await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    assert code == 0, err
    assert "cp3 must never come back with its old data" in out
    found = await member(commands.lab, "cp1").range("canary/")
    assert found == {f"canary/{number}": str(number).encode() for number in range(100)}
    assert sorted(each.name for each in await member(commands.lab, "cp2").members()) == ["cp1", "cp2"]
    assert len(commands.lab.journal.events("etcd-restored")) == 1
    assert not list((commands.folder / "state/talos-stacks").glob("restore-*"))
    code, _, err = await commands.run("etcd", "restore", str(good), "--lost", "cp3", "--yes")
    assert code == 1 and "etcd lives" in err


def killed(*_: object, **__: object) -> None:
    raise KeyboardInterrupt
