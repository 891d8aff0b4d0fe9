"""From the first dead member to the restore: what `etcd status`, `snapshot` and `restore` do and say."""

import json
from pathlib import Path

from talos_stacks.lifecycle.health.etcd import DATA
from tests.advice.reading import arguments_of, named_in
from tests.cli.etcd_restore.project import SNAPSHOT
from tests.components.changes.support import warnings_for
from tests.docs.outputs import assert_documented


def etcd_status(project):
    code, out, _ = project.command("etcd", "status", "--output", "json")
    assert code == 2
    return json.loads(out)


def test_dead_member_is_unknown_and_stops_no_snapshot(project, memory):
    project.stack["backup"]["to"] = "backups"
    memory["cp3"].power_off()
    result = etcd_status(project)
    assert [row["member"] for row in result["members"] if row["dbSize"] is None] == ["cp3"]
    assert any(line.startswith("the state of cp3 is unknown") for line in result["findings"])
    assert_documented("etcd-snapshot", project.command("etcd", "snapshot")[1].replace("memory-", "demo-"))


def test_status_names_the_restore_once_quorum_is_lost(project, memory):
    for name in ("cp2", "cp3"):
        memory[name].power_off()
    result = etcd_status(project)
    assert [(row["member"], row["role"]) for row in result["members"]] == [
        ("cp1", "voter"),
        ("cp2", None),
        ("cp3", None),
    ]
    assert "restore SNAPSHOT --lost cp2 --lost cp3" in result["findings"][0]
    code, out, _ = project.command("status")
    assert code == 2 and "; etcd has lost quorum;" in out
    assert_documented("status-lost-quorum", out)


def test_restore_follows_the_advice_and_the_manual(project, memory):
    project.stack["backup"]["to"] = "backups"
    memory["cp3"].power_off()
    memory["cp2"].member = None
    memory["cp2"].files.clear()
    assert_documented("etcd-restore-question", project.question("--lost=cp3").replace("192.0.2.", "127.0.10.1"))
    (advice,) = warnings_for(lambda cluster: cluster.update(bootstrap={"recoverFrom": str(SNAPSHOT.absolute())}))
    option = named_in(advice, r"add `(\S+) NAME` for each one that is dead")
    code, out, err = project.command(*arguments_of(advice, "etcd restore"), option, "cp3", "--yes")
    assert (code, memory.etcd.names) == (0, ["cp1", "cp2"]), err
    assert "must never come back with its old data; rebuild it with `talos-stacks replace cp3 --stack" in out
    assert_documented("etcd-restore-done", out)


def test_lost_members_that_give_etcd_its_leader_stop_the_restore(project, memory):
    lost = ("--lost=cp2", "--lost=cp3", "--yes")
    for name in ("cp2", "cp3"):
        memory[name].is_reachable = False
    assert "etcd still has a leader; nothing was changed" in project.rejection(*lost)
    assert "etcd has its leader through a node in --lost" in project.rejection(*lost, "--discard-current")


def test_file_that_is_missing_or_no_snapshot_erases_nothing(project):
    assert "cannot read" in project.rejection("--discard-current", "--yes", source="missing")
    SNAPSHOT.write_bytes(b"hello\n" * 1000)
    assert "the data is not an etcd snapshot" in project.rejection("--discard-current", "--yes")


def test_corrupt_cluster_is_restored_from_a_copied_database(project, memory):
    memory.etcd.alarms.append((0, "CORRUPT"))
    memory.after("Bootstrap", memory.etcd.alarms.clear)
    assert project.command("etcd", "snapshot", "--copy-from=cp2", "--out=copy.db.age")[0] == 0
    code, _, err = project.run("--yes", source="copy.db.age")
    assert code == 0 and b"today" in memory["cp1"].uploaded_snapshot, err


def test_truncated_copy_of_a_database_is_not_stored(project, memory):
    memory["cp1"].files[DATA] = memory["cp1"].files[DATA][:8192]
    code, _, err = project.command("etcd", "snapshot", "--copy-from=cp1")
    assert code == 1 and "truncated after 8192 bytes" in err and not list(Path("kept").rglob("*.age"))
