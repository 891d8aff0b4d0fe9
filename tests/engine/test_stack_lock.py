"""A command that takes nodes down keeps updates away, and no command starts while the stack is locked."""

import os
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from filelock import FileLock, Timeout
from obstore.store import LocalStore

from talos_stacks.core.errors import CliError, PulumiError
from talos_stacks.engine import backend, state_store
from talos_stacks.engine import command as wrapper
from talos_stacks.engine import updates as commands
from talos_stacks.engine.cluster.outages import CommandLock
from talos_stacks.engine.lock_holders import current_holders
from talos_stacks.engine.planning.preparation import prepare
from talos_stacks.engine.updates import migrate
from talos_stacks.topology.settings import Rollout
from tests.engine.lock_holders import UNUSED_PID


@pytest.fixture
def command_lock(fake_backend, tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    context = SimpleNamespace(
        stack=fake_backend.stack,
        topology=SimpleNamespace(name="trial", rollout=Rollout()),
        credentials=SimpleNamespace(ca=b"ca"),
        require_identities=lambda: None,
        state=None,
    )
    return lambda executable=fake_backend.stack.executable: CommandLock(context, executable=executable)


@pytest.fixture(params=["running", "killed", "remote"])
def holder(request, update_pid):
    return {"running": {"pid": update_pid}, "killed": {}, "remote": {"hostname": "elsewhere"}}[request.param]


def test_command_holds_both_locks_until_it_ends_even_by_an_error(fake_backend, command_lock, tmp_path):
    with pytest.raises(KeyboardInterrupt), command_lock().held() as check:
        check()
        with pytest.raises(CliError, match=f"pid {os.getpid()}"):
            command_lock()
        with pytest.raises(Timeout):
            FileLock(next(tmp_path.glob("*.reboot"))).acquire(blocking=False)
        raise KeyboardInterrupt
    assert fake_backend.locks == []


def test_command_leaves_the_lock_of_any_update_alone(fake_backend, command_lock, holder):
    lock = fake_backend.lock(**holder)
    with pytest.raises(CliError) as raised:
        command_lock()
    assert fake_backend.locks == [lock]
    assert ("talos-stacks recover" in str(raised.value)) == ("pid" not in holder)
    assert ("--force" in str(raised.value)) == ("hostname" in holder)


def test_command_yields_to_an_update_that_locks_at_the_same_moment(fake_backend, command_lock, monkeypatch):
    put = state_store.obstore.put

    def put_second(*arguments):
        fake_backend.lock(hostname="elsewhere")
        put(*arguments)

    monkeypatch.setattr(state_store.obstore, "put", put_second)
    with pytest.raises(CliError, match="@elsewhere"), command_lock().held():
        pytest.fail("the command has begun")
    assert [holder.host for holder in current_holders(fake_backend.stack)] == ["elsewhere"]


def test_command_notices_an_update_after_its_lock_was_removed(fake_backend, command_lock):
    with pytest.raises(CliError, match="@elsewhere"), command_lock().held() as check:
        fake_backend.stack.unlock()
        lock = fake_backend.lock(hostname="elsewhere")
        check()
    assert fake_backend.locks == [lock]


def test_lock_of_a_killed_command_is_removed_only_outside_ci(fake_backend, command_lock, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.stack_lock.os", SimpleNamespace(getpid=lambda: UNUSED_PID))
    with command_lock().held():
        monkeypatch.setenv("CI", "true")
        with pytest.raises(CliError, match="--force"):
            command_lock()
        assert len(fake_backend.locks) == 1
        monkeypatch.delenv("CI")
        command_lock()
        assert fake_backend.locks == []


@pytest.mark.parametrize("command", ["up", "update", "destroy", "refresh", "import", "state"])
def test_wrapper_starts_no_pulumi_in_a_locked_stack(fake_backend, command, monkeypatch, capsys):
    monkeypatch.setattr(wrapper, "ensure_tool", lambda *_: fake_backend.stack.executable)
    monkeypatch.setattr(wrapper, "prepare_launch", Mock(side_effect=AssertionError))
    fake_backend.lock(hostname="elsewhere")
    assert wrapper.main([command, "--stack", "trial"]) == 1
    assert "@elsewhere" in capsys.readouterr().err


def test_locked_stack_is_neither_migrated_nor_destroyed(fake_backend, holder, monkeypatch):
    monkeypatch.setattr(backend, "pulumi_executable", lambda: fake_backend.stack.executable)
    monkeypatch.setattr(commands, "prepare_launch", lambda *_: Mock(spec=[]))
    fake_backend.lock(**holder)
    with pytest.raises(PulumiError, match="pid"):
        migrate(fake_backend.stack)
    with pytest.raises(CliError, match="pid"):
        commands.run(fake_backend.stack, "destroy")
    assert fake_backend.changes == []


@pytest.mark.parametrize("yes", [False, True])
def test_up_does_not_recover_an_update_that_may_still_run(fake_backend, yes):
    fake_backend.lock(hostname="elsewhere")
    with pytest.raises(PulumiError, match="--force"):
        prepare(fake_backend.stack, fake_backend.stack, yes=yes)
    assert fake_backend.changes == []


def test_up_recovers_a_killed_update_only_if_it_is_confirmed(fake_backend):
    fake_backend.lock()
    with pytest.raises(CliError, match="--yes"):
        prepare(fake_backend.stack, fake_backend.stack, yes=False)
    assert fake_backend.changes == []
    prepare(fake_backend.stack, fake_backend.stack, yes=True)
    assert fake_backend.locks == []


@pytest.mark.parametrize(("key", "holders"), [("somebody", 1), ("", 0)])
def test_locks_in_a_bucket_are_read_only_with_a_static_key(fake_backend, key, holders, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", key)
    monkeypatch.setattr(state_store, "S3Store", lambda *_, **__: LocalStore(tmp_path))
    fake_backend.url = "s3://state"
    fake_backend.lock()
    assert len(current_holders(fake_backend.stack)) == holders


def test_command_does_not_start_if_the_bucket_does_not_list_its_locks(
    fake_backend, command_lock, tmp_path, monkeypatch
):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody")
    monkeypatch.setattr(state_store, "S3Store", lambda *_, **__: LocalStore(tmp_path))
    monkeypatch.setattr(state_store, "list_files", Mock(side_effect=TimeoutError))
    fake_backend.url = "s3://state"
    with pytest.raises(CliError, match="cannot access the files in s3://state"), command_lock().held():
        pass
    assert fake_backend.locks == []


def test_attributes_of_a_lock_file_are_no_second_holder(fake_backend):
    fake_backend.lock().with_suffix(".json.attrs").write_text("{}")
    assert len(current_holders(fake_backend.stack)) == 1


@pytest.mark.parametrize("has_pulumi", [True, False])
def test_command_takes_the_lock_with_any_installed_pulumi_and_warns_without_one(
    fake_backend, command_lock, monkeypatch, capsys, has_pulumi
):
    executable = fake_backend.stack.executable if has_pulumi else None
    monkeypatch.setattr("talos_stacks.engine.cluster.outages.find_tool", lambda _: executable)
    with command_lock(None).held() as check:
        check()
        assert len(fake_backend.locks) == has_pulumi
    assert ("make sure that trial has no update" in capsys.readouterr().err) is not has_pulumi
