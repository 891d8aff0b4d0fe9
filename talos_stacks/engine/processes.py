"""Inspect, signal and wait for processes by PID. PIDs are reused, so check a process's start or command line first."""

import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

lazy import psutil

_START_FIELD = 19
"""The index of ``starttime`` in /proc/PID/stat, after the process's name. Source: proc_pid_stat(5)."""


class User(NamedTuple):
    """An account of the operating system."""

    name: str
    home: Path


class ProcessStart(NamedTuple):
    """What tells a process from all others with its PID. Setting the clock does not change it."""

    time: str
    """Clock ticks since the boot on Linux, and elsewhere the Unix time that the kernel noted."""
    boot: str = ""
    namespace: str = ""
    """The PID namespace of the process that read these values. A container has its own."""


def current_user() -> User:
    """Return this process's user as Pulumi sees it: the user database takes precedence over $USER and $HOME."""
    name = psutil.Process().username()
    try:
        return User(name, Path(f"~{name}").expanduser())
    except RuntimeError:  # not in the user database, as in some containers
        return User(os.environ.get("USER", name), Path.home())


def command_line(pid: int) -> str:
    """Return a process's command line, or "" if it has exited."""
    try:
        process = psutil.Process(pid)
        with contextlib.suppress(psutil.AccessDenied):  # macOS shows only the name of another user's process
            return " ".join(process.cmdline())
        return process.name()
    except psutil.Error, ValueError, TypeError:  # the PID may come from a damaged file
        return ""


def process_start(pid: int) -> ProcessStart | None:
    """Return the start of a process, or None if it has exited or cannot be inspected."""
    try:
        if sys.platform == "linux":  # psutil would add the boot time, which moves with the clock
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
            return ProcessStart(fields[_START_FIELD].decode(), boot, str(Path("/proc/self/ns/pid").readlink()))
        return ProcessStart(str(psutil.Process(pid).create_time()))
    except psutil.Error, OSError, IndexError:
        return None


def owner_and_start_time(pid: int) -> tuple[str, float] | None:
    """Return a process's user and the Unix time of its start by the present clock, or None if they cannot be read."""
    try:
        process = psutil.Process(pid)
        return process.username(), process.create_time()
    except psutil.Error:
        return None


def descendants_with(variable: str, value: str) -> list[int]:
    """Return the descendants of this process that were started with an environment variable, parents first."""
    pids = []
    for process in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.Error):
            if process.environ().get(variable) == value:
                pids.append(process.pid)
    return pids


def terminate(processes: Iterable[int]) -> None:
    """Send SIGTERM to processes, and SIGKILL to those that still run after three seconds."""
    pids = list(processes)
    send_signal(pids, signal.SIGTERM)
    wait_until(lambda: not any(is_running(pid) for pid in pids), within=3.0)
    send_signal([pid for pid in pids if is_running(pid)], signal.SIGKILL)


def send_signal(processes: Iterable[int], number: signal.Signals) -> None:
    """Send a signal to processes, ignoring those that have exited."""
    for pid in processes:
        with contextlib.suppress(OSError):
            os.kill(pid, number)


def is_running(pid: int) -> bool:
    """Return whether a process is running. A zombie is not."""
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def wait_until(condition: Callable[[], bool], within: float = 10.0) -> None:
    """Poll until ``condition`` is true or ``within`` seconds have passed."""
    deadline = time.monotonic() + within
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.02)


def may_have_children() -> bool:
    """Return False if this process has no child. To list the children, psutil reads every process of the machine."""
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True
