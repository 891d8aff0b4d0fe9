"""An interrupted `etcd restore` resumes, and does not erase the etcd that it has restored."""

import os
import shutil
import time
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.health.polling import WaitOptions
from tests.cli.etcd_restore.project import RESTORED, checkpoints
from tests.memory_cluster.errors import LostConnectionError, RpcError

DAY = 24 * 3600
OLD_CHECKPOINT = Path("state/talos-stacks/restore-memory.json")


def interrupt(project, memory, call, *, takes_effect):
    memory.fail(call, RpcError(Code.INTERNAL), times=1, takes_effect=takes_effect)
    assert project.run("--discard-current", "--yes")[0] == 1


def set_age(path, seconds, clock):
    clock.advance(1 - clock.now % 1)
    os.utime(path, (time.time() - seconds,) * 2)


@pytest.fixture
def checkpoint(project, memory):
    """The checkpoint of a restore that was interrupted after etcd had started."""
    interrupt(project, memory, "Bootstrap", takes_effect=True)
    (path,) = checkpoints()
    return path


def test_restored_etcd_is_not_erased_again(project, memory, checkpoint):
    set_age(checkpoint, DAY, memory.clock)
    project.restore("--discard-current")
    assert (memory.changes, checkpoints()) == (RESTORED, [])


def test_restore_that_has_not_started_etcd_uploads_the_snapshot_again(project, memory):
    interrupt(project, memory, "EtcdRecover", takes_effect=False)
    project.restore()
    assert memory.changes == RESTORED


def test_old_etcd_that_survives_a_failed_reset_does_not_count_as_restored(project, memory):
    interrupt(project, memory, "Reset", takes_effect=False)
    assert "--discard-current" in project.rejection("--yes")


def fail_to_connect(memory):
    """Make one connection fail between the identity check and the bootstrap call."""

    async def fail_once(*_):
        del memory.connect
        raise LostConnectionError

    memory.after("EtcdRecover", lambda: memory.after("MachineConfigs", lambda: setattr(memory, "connect", fail_once)))


def interrupt_identity_check(memory):
    """Make the first attempt fail between the upload and the bootstrap call."""
    error = RpcError(Code.UNAVAILABLE)
    memory.after("EtcdRecover", lambda: memory.fail("MachineConfigs", error, times=WaitOptions().attempts))


@pytest.mark.parametrize("mishap", [None, fail_to_connect, interrupt_identity_check])
def test_etcd_that_starts_without_the_snapshot_does_not_count_as_restored(project, memory, mishap):
    def start_other_etcd():
        memory.etcd.members = []
        memory["cp1"].join_etcd()
        memory.etcd.join_waiting_machines()

    if mishap:
        mishap(memory)
    memory.before("Bootstrap", start_other_etcd)
    code, out, err = project.run("--discard-current", "--yes")
    assert code == 1 and "the snapshot was not restored" in err and "is restored" not in out
    assert "--discard-current" in project.rejection("--yes")
    project.restore("--discard-current")


def test_lost_answer_to_the_bootstrap_does_not_fail_the_restore(project, memory):
    memory.fail("Bootstrap", RpcError(Code.UNAVAILABLE), times=1, takes_effect=True)
    project.restore("--discard-current")
    assert memory.changes == [*RESTORED, "EtcdRecover cp1"]


def test_checkpoint_expires_after_a_day(project, memory, checkpoint):
    set_age(checkpoint, DAY + 1, memory.clock)
    assert "--discard-current" in project.rejection("--yes")


def test_time_at_the_question_does_not_count_toward_that_day(project, memory):
    memory.before("Reset", lambda: set_age(checkpoints()[0], 2 * DAY, memory.clock))
    interrupt(project, memory, "Bootstrap", takes_effect=True)
    project.restore()
    assert memory.changes == RESTORED


def test_checkpoint_is_only_for_its_stack_and_its_snapshot(project, checkpoint):
    assert "--discard-current" in project.rejection("--yes", stack="copy")
    project.write_snapshot(data=b"last week")
    assert "--discard-current" in project.rejection("--yes")


def test_checkpoint_of_an_older_release_is_resumed_and_removed(project, memory, checkpoint):
    checkpoint.rename(OLD_CHECKPOINT)
    project.restore()
    assert (memory.changes, checkpoints()) == (RESTORED, [])


def test_unwritable_checkpoint_erases_nothing(project):
    Path("state").touch()
    assert "XDG_STATE_HOME" in project.rejection("--discard-current", "--yes")


def test_checkpoint_that_fails_after_the_erasure_is_only_a_warning(project, memory):
    memory.after("Reset", lambda: shutil.rmtree("state"))
    assert "restore-memory-" in project.restore("--discard-current").err
