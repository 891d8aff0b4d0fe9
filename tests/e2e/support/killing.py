"""Kill Pulumi at an exact point of an update.

A point is defined by the state that the next update will find and by the simulator's journal. Whenever either changes,
Pulumi is stopped with SIGSTOP, and then continued or killed. This needs no hook in the lab, the program or Pulumi, and
a slow observer cannot miss a step.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from talos_stacks.simulator import control
from tests.e2e.support import runner
from tests.e2e.support.rehearsal import LONGEST_RUN, UP, Rehearsal, kind_and_name
from tests.waiting import eventually

_POLL_INTERVAL = 0.002
"""Seconds. This is less than the time between two of Pulumi's state writes."""


@dataclass(frozen=True)
class Progress:
    """How far an update has come. Resources have names like ``Secrets machine-secrets``."""

    recorded: frozenset[str]
    pending: frozenset[str]
    events: tuple[str, ...]
    """The kinds of the journal's events, in order."""


def read_progress(rehearsal: Rehearsal) -> Progress:
    events = tuple(entry["event"] for entry in rehearsal.journal())
    return Progress(*_recorded_and_pending(state_file(rehearsal).read_bytes()), events)


@lru_cache(maxsize=1)
def _recorded_and_pending(state: bytes) -> tuple[frozenset[str], frozenset[str]]:
    """Cached, because the state stays the same while the journal grows by hundreds of API calls."""
    latest = json.loads(state)["checkpoint"]["latest"] or {}
    return (
        frozenset(kind_and_name(resource["urn"]) for resource in latest.get("resources") or []),
        frozenset(kind_and_name(operation["resource"]["urn"]) for operation in latest.get("pending_operations") or []),
    )


def checkpoint(rehearsal: Rehearsal) -> dict[str, Any]:
    """Return the state from its file, as the next update would read it."""
    return json.loads(state_file(rehearsal).read_text())["checkpoint"]["latest"] or {}


def state_file(rehearsal: Rehearsal) -> Path:
    return rehearsal.run.folder / "state/.pulumi/stacks/talos-stacks" / f"{rehearsal.stack}.json"


def kill_when(rehearsal: Rehearsal, is_reached: Callable[[Progress], bool]) -> Progress | None:
    """Run ``pulumi up`` and kill Pulumi as soon as ``is_reached``. Return None if the update succeeds before that."""
    with background_up(rehearsal) as process:
        pid = lock_holder(rehearsal, process)
        progress = kill_engine_when(rehearsal, process, pid, is_reached)
        if progress is None:
            assert process.wait(LONGEST_RUN) == 0, (
                f"the update failed before the kill:\n{up_log(rehearsal).read_text()}"
            )
            return None
        assert process.wait(60) == -signal.SIGKILL
    return read_progress(rehearsal)


def kill_command_when(rehearsal: Rehearsal, arguments: Sequence[str], is_reached: Callable[[Progress], bool]) -> None:
    """Run ``talos-stacks ARGUMENTS --yes``, and kill its ``pulumi up`` as soon as ``is_reached``."""
    with background_command(rehearsal, *arguments, "--yes") as process:
        progress = kill_engine_when(rehearsal, process, lock_holder(rehearsal, process, "up"), is_reached)
        assert progress is not None, f"the command ended before the kill:\n{up_log(rehearsal).read_text()}"
        assert process.wait(LONGEST_RUN) == 1
    eventually(lambda: not orphaned_processes(rehearsal), what="the exit of the killed update's processes")


def background_command(rehearsal: Rehearsal, *arguments: str) -> AbstractContextManager[subprocess.Popen[bytes]]:
    """Start ``talos-stacks ARGUMENTS`` in a new process group, and kill that group when the block ends."""
    selection = ("--project", str(rehearsal.project), "--stack", rehearsal.stack)
    return _in_background(rehearsal, sys.executable, "-m", "talos_stacks.cli", *arguments, *selection)


def background_up(rehearsal: Rehearsal, *options: str) -> AbstractContextManager[subprocess.Popen[bytes]]:
    """Start ``pulumi up`` in a new process group, and kill that group when the block ends."""
    return _in_background(rehearsal, *rehearsal.engine, *UP, *options)


@contextmanager
def _in_background(rehearsal: Rehearsal, *command: str) -> Iterator[subprocess.Popen[bytes]]:
    with up_log(rehearsal).open("ab") as log:
        process = rehearsal.spawn(*command, stdout=log, stderr=log, start_new_session=True)
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def up_log(rehearsal: Rehearsal) -> Path:
    """Return the file with the output of every ``background_up``."""
    return rehearsal.run.folder / "background-up.log"


def kill_engine_when(
    rehearsal: Rehearsal, process: subprocess.Popen[bytes], pid: int, is_reached: Callable[[Progress], bool]
) -> Progress | None:
    """Kill ``pid`` as soon as ``is_reached``, and return the progress. Return None if ``process`` exits first."""
    before: object = None
    files = state_file(rehearsal), rehearsal.run.journal
    deadline = time.monotonic() + LONGEST_RUN
    while process.poll() is None:
        assert time.monotonic() < deadline, "the update neither reached the point nor finished"
        fingerprint = _fingerprint(*files)
        if fingerprint == before:
            time.sleep(_POLL_INTERVAL)
            continue
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGSTOP)
            progress = read_progress(rehearsal)
            if is_reached(progress):
                os.kill(pid, signal.SIGKILL)
                return progress
            before = _fingerprint(*files)
            os.kill(pid, signal.SIGCONT)
    return None


def _fingerprint(state_file: Path, journal_file: Path) -> tuple[int, ...]:
    """Return numbers that change with every write of the state or the journal."""
    state, journal = state_file.stat(), journal_file.stat()
    return (state.st_ino, state.st_mtime_ns, state.st_size, journal.st_size)


def lock_holder(rehearsal: Rehearsal, process: subprocess.Popen[bytes], command: str = "") -> int:
    """Wait until Pulumi holds the stack's lock, for ``command`` if one is given, and return its process ID."""

    def holder() -> int | None:
        assert process.poll() is None, f"Pulumi exited before it locked the stack:\n{up_log(rehearsal).read_text()}"
        with suppress(OSError, ValueError):  # The lock file is missing or still empty.
            for lock in locks(rehearsal):
                pid = int(json.loads(lock.read_text())["pid"])
                if not command or command in Path(f"/proc/{pid}/cmdline").read_text().split("\0"):
                    return pid
        return None

    pid = eventually(holder, what="the stack's lock", within=LONGEST_RUN)
    assert pid is not None
    assert Path(f"/proc/{pid}/exe").readlink().name == "pulumi"
    return pid


def locks(rehearsal: Rehearsal) -> list[Path]:
    """Return the stack's lock files."""
    folder = rehearsal.run.folder / "state/.pulumi/locks/organization/talos-stacks" / rehearsal.stack
    return sorted(folder.glob("*.json"))


def orphaned_processes(rehearsal: Rehearsal) -> list[str]:
    """Return the command lines of the processes that run in the lab, except the simulator and its machines."""
    variable = f"{control.SOCKET_VARIABLE}={rehearsal.run.socket}".encode()
    commands = []
    for entry in Path("/proc").iterdir():
        with suppress(OSError):  # The process has exited or belongs to another user.
            if entry.name.isdigit() and variable in (entry / "environ").read_bytes().split(b"\0"):
                commands.append((entry / "cmdline").read_bytes().replace(b"\0", b" ").decode())
    # How soon real plugins exit after Pulumi is outside this project's control.
    real = ["/pulumi-language-python ", *(["pulumi-resource-talos"] if os.environ.get("LAB_PLUGINS") == "real" else [])]
    ignored = (*real, f" -m {runner.__name__} ")
    return [command for command in commands if not any(name in command for name in ignored)]


def recover(rehearsal: Rehearsal, *options: str) -> str:
    """Run `talos-stacks recover` as on a workstation, and return its output."""
    command = [sys.executable, "-m", "talos_stacks.cli", "recover", "--project", str(rehearsal.project)]
    output = rehearsal.command("env", "CI=", *command, "--stack", rehearsal.stack, *options)
    eventually(lambda: not orphaned_processes(rehearsal), what="the exit of the killed update's processes")
    return output


def kill_and_recover(rehearsal: Rehearsal, event: str, count: int = 1) -> None:
    """Run ``pulumi up``, kill Pulumi after ``count`` new events of one kind, and recover the stack."""
    target = len(rehearsal.journal(event)) + count
    progress = kill_when(rehearsal, lambda progress: progress.events.count(event) >= target)
    assert progress is not None, f"the update finished with fewer than {count} {event} events"
    recover(rehearsal)
