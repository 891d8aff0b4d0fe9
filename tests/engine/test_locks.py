"""File locks between processes."""

import fcntl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from talos_stacks.engine.locks import hold
from tests.checkout import ROOT
from tests.waiting import eventually

HOLD = """
import sys
from pathlib import Path
from talos_stacks.engine.locks import hold
with hold(Path(sys.argv[1])):
    print("held", flush=True)
    sys.stdin.readline()
"""


@contextmanager
def holder(path: Path) -> Iterator[subprocess.Popen[str]]:
    """Start a process that holds the lock until it reads a line."""
    command = [sys.executable, "-c", HOLD, str(path)]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout and process.stdout.readline() == "held\n"
        try:
            yield process
        finally:
            process.kill()


def release(process: subprocess.Popen[str]) -> None:
    assert process.stdin
    process.stdin.write("\n")
    process.stdin.flush()


def test_second_process_reports_waiting_then_acquires(tmp_path: Path) -> None:
    path = tmp_path / "folder" / "lock"
    with holder(path) as first, hold(path, lambda: release(first)):
        assert first.wait(timeout=60) == 0
        assert path.exists(), "the held lock file must be the one that other processes find"
    assert not path.exists()


def test_lock_of_killed_process_is_released(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    with holder(path) as killed:
        killed.kill()
        eventually(lambda: killed.poll() is not None, what="the holder to end")
    assert path.exists()
    with hold(path, lambda: pytest.fail("the lock should be free")):
        pass
    assert not path.exists()


def test_competing_processes_never_overlap_or_leave_files(tmp_path: Path) -> None:
    text = """
import os, sys
from pathlib import Path
from talos_stacks.engine.locks import hold
for _ in range(50):
    with hold(Path(sys.argv[1])):
        os.close(os.open(sys.argv[2], os.O_CREAT | os.O_EXCL))
        os.unlink(sys.argv[2])
"""
    command = [sys.executable, "-c", text, str(tmp_path / "lock"), str(tmp_path / "there")]
    runs = [subprocess.Popen(command, cwd=ROOT) for _ in range(4)]
    assert [run.wait(timeout=60) for run in runs] == [0, 0, 0, 0]
    assert list(tmp_path.iterdir()) == []


def test_waiter_gets_the_lock_without_a_garbage_collection(tmp_path, monkeypatch):
    monkeypatch.setattr("filelock.BaseFileLock.__del__", lambda _: None)
    with (tmp_path / "lock").open("w") as waiter:
        with hold(tmp_path / "lock"), pytest.raises(BlockingIOError):
            fcntl.flock(waiter, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.flock(waiter, fcntl.LOCK_EX | fcntl.LOCK_NB)
