"""Whether the holder of a lock still runs, judged with real processes."""

import json
import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock

import psutil
import pytest

from talos_stacks.engine.lock_holders import START_KEY, current_holders, holders_in_error, holders_in_files
from talos_stacks.engine.processes import process_start
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_lock import remove_killed_command_locks
from tests.engine.lock_holders import UNUSED_PID, lock_of, running
from tests.waiting import eventually

HOLDER = """
import sys
from pathlib import Path
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_lock import hold_stack_lock
PulumiStack.backend_url = lambda stack: f"file://{stack.folder}"
with hold_stack_lock(PulumiStack(Path("unused"), "trial", Path.cwd()), ""):
    print(flush=True)
    sys.stdin.read()
"""
AN_HOUR = timedelta(hours=1)


@pytest.fixture(autouse=True)
def outside_ci(monkeypatch):
    monkeypatch.delenv("CI", raising=False)


def is_alive(lock):
    (holder,) = holders_in_files([json.dumps(lock).encode()])
    return holder.is_alive()


def test_any_program_keeps_its_lock_until_it_is_killed(tmp_path, monkeypatch):
    (tmp_path / "Pulumi.yaml").write_text("name: own\nruntime: python\n")
    (tmp_path / "holder.py").write_text(HOLDER)
    monkeypatch.setattr(PulumiStack, "backend_url", lambda stack: f"file://{stack.folder}")
    stack = PulumiStack(Path("unused"), "trial", tmp_path)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "holder.py"], cwd=tmp_path, **pipes) as process:
        process.stdout.readline()
        remove_killed_command_locks(stack)
        (holder,) = current_holders(stack)
        assert holder.is_alive() and holder.start == process_start(process.pid)
        process.kill()
        eventually(lambda: psutil.Process(process.pid).status() == psutil.STATUS_ZOMBIE, what="the holder to end")
        remove_killed_command_locks(stack)
        assert current_holders(stack) == []


@pytest.mark.parametrize("age", [AN_HOUR, -AN_HOUR])
def test_recorded_start_decides_whatever_the_clock_and_the_command_line_say(age):
    with running("other") as holder, running("pulumi up") as successor:
        start = process_start(holder.pid)
        assert is_alive(lock_of(holder.pid, age, **{START_KEY: start})) is True
        assert is_alive(lock_of(successor.pid, age, **{START_KEY: start._replace(time="1")})) is False
        assert is_alive(lock_of(holder.pid, age, **{START_KEY: start._replace(boot="earlier")})) is False


def test_holder_in_a_container_with_this_host_name_cannot_be_checked():
    start = process_start(os.getpid())._replace(namespace="pid:[1]", time="1")
    assert is_alive(lock_of(os.getpid(), **{START_KEY: start})) is None


@pytest.mark.parametrize(
    ("command", "age", "expected"),
    [
        ("renamed up", timedelta(), True),
        ("editor", AN_HOUR, False),
        ("/home/me/talos-stacks/.venv/bin/python other.py", AN_HOUR, False),
        ("/opt/bin/pulumi up", AN_HOUR, True),
        ("python /opt/bin/talos-stacks etcd restore file", AN_HOUR, True),
        ("python -m talos_stacks.cli etcd rejoin cp-1", AN_HOUR, True),
    ],
)
def test_lock_without_a_start_belongs_to_an_older_process_or_to_a_program_that_locks(command, age, expected):
    with running(command) as process:
        lock = lock_of(process.pid, age)
        (in_error,) = holders_in_error("created by {username}@{hostname} (pid {pid}) at {timestamp}".format_map(lock))
        assert is_alive(lock) is in_error.is_alive() is expected
    assert is_alive(lock) is False


@pytest.mark.parametrize("changes", [{"username": "colleague"}, {"timestamp": "noon"}, {START_KEY: 1}, {"pid": "x"}])
def test_process_that_may_or_may_not_be_the_holder_cannot_be_checked(changes):
    with running("other") as process:
        assert is_alive(lock_of(process.pid) | changes) is None


def test_lock_from_an_earlier_container_with_the_own_pid_is_stale():
    assert is_alive(lock_of(os.getpid())) is False


@pytest.mark.parametrize(
    ("ci", "changes", "expected"),
    [
        ("0", {}, False),
        ("False", {}, False),
        ("true", {}, None),
        ("", {"username": "colleague"}, None),
        ("", {"hostname": "elsewhere"}, None),
        ("", {START_KEY: ["1", "earlier boot", "pid:[1]"]}, False),
    ],
)
def test_missing_process_is_dead_only_for_this_user_on_this_host_outside_ci(ci, changes, expected, monkeypatch):
    monkeypatch.setenv("CI", ci)
    assert is_alive(lock_of(UNUSED_PID, **changes)) is expected


def test_running_update_is_recognized_in_ci_too(update_pid, monkeypatch):
    monkeypatch.setenv("CI", "true")
    assert is_alive(lock_of(update_pid)) is True


@pytest.mark.parametrize(("seconds", "expected"), [(2, True), (3, False)])
def test_holder_may_seem_two_seconds_younger_than_its_lock(seconds, expected, monkeypatch):
    monkeypatch.setattr(psutil.Process, "create_time", lambda _: seconds)
    with running("other") as process:
        assert is_alive(lock_of(process.pid, timestamp="1970-01-01T00:00:00Z")) is expected


@pytest.mark.parametrize("start", [None, ["1"]])
def test_holder_cannot_be_checked_if_the_system_hides_start_times(start, monkeypatch):
    with running("other") as process, monkeypatch.context() as hidden:
        hidden.setattr(psutil.Process, "create_time", Mock(side_effect=psutil.AccessDenied))
        hidden.setattr(Path, "readlink", Mock(side_effect=PermissionError))
        assert is_alive(lock_of(process.pid, **{START_KEY: start})) is None
