"""`etcd restore` saves the data that it is about to discard."""

from pathlib import Path
from unittest.mock import Mock

from talos_stacks.clients.talos import Code
from tests.cli.etcd_restore.project import RESTORED, saved_data
from tests.cli.updates import Keyboard
from tests.memory_cluster.errors import RpcError


def test_current_data_is_saved_before_the_first_reset(project, memory):
    saved = []
    memory.before("Reset", lambda: saved.append(saved_data("kept")))
    project.restore("--discard-current")
    assert saved == [project.current_data] and memory.requests("EtcdSnapshot")


def test_without_a_leader_the_database_with_the_newest_data_is_copied(project, memory):
    status_of = memory.handlers["EtcdStatus"]

    async def status_with_cp3_ahead(machine, request):
        response = await status_of(machine, request)
        response["member_status"]["raft_applied_index"] = 9 if machine.name == "cp3" else 5
        return response

    memory.handlers["EtcdStatus"] = status_with_cp3_ahead
    memory["cp2"].stop_etcd()
    memory["cp3"].is_partitioned = True
    memory.after("Reset cp3", lambda: setattr(memory["cp3"], "is_partitioned", False))
    shown = project.restore().err
    assert saved_data("kept") == project.current_data
    assert "from cp3" in shown and "warning" not in shown


def test_database_is_copied_if_no_member_gives_a_snapshot(project, memory):
    memory.fail("EtcdSnapshot", RpcError(Code.INTERNAL, "out of memory"))
    assert "out of memory" in project.restore("--discard-current").err
    assert saved_data("kept") == project.current_data


def test_local_folder_replaces_a_backup_location_that_fails(project, default_snapshots):
    Path("kept").touch()
    shown = project.restore("--discard-current").err
    assert "kept" in shown.partition("warning:")[2]
    assert saved_data("backups") == project.current_data


def test_stack_without_backup_encrypts_the_data_to_its_own_key(project, default_snapshots):
    del project.stack["backup"]
    project.restore("--discard-current")
    assert saved_data("backups") == project.current_data


def test_folder_of_a_job_does_not_count_as_saved(project, monkeypatch, default_snapshots):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    monkeypatch.setattr("sys.stdin", Mock(Keyboard, readline=Mock(side_effect=["memory\n", "no\n"])))
    project.rejection("--discard-current")
    assert not list(Path().glob("**/*-before-restore-*"))


def test_data_that_cannot_be_saved_is_erased_only_after_a_second_confirmation(
    project, memory, monkeypatch, default_snapshots
):
    Path("kept").touch()
    Path("backups").touch()
    monkeypatch.setattr("sys.stdin", Mock(Keyboard, readline=Mock(side_effect=["memory\n", "no\n"])))
    project.rejection("--discard-current")
    monkeypatch.setattr("sys.stdin", Keyboard("memory\n"))
    assert project.run("--discard-current")[0] == 0
    assert memory.changes == RESTORED
