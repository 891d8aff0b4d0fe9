"""Find out who holds the lock of a stack, and whether that update still runs."""

import json
import os
import re
import socket
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from talos_stacks.core.console.hints import address_command
from talos_stacks.core.environment import is_pipeline
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.processes import ProcessStart, command_line, current_user, owner_and_start_time, process_start
from talos_stacks.engine.stack import PulumiStack, project_name
from talos_stacks.engine.statefiles import SCHEME, StateFiles, can_read_locks
lazy from talos_stacks.engine import state_store

LOCK_ENTRY = re.compile(r"created by (?P<user>.+)@(?P<host>[^@]+) \(pid (?P<pid>\d+)\) at (?P<since>\S+)")
"""One lock in Pulumi's error for a file or bucket backend."""
LOCK_ENTRY_FORMAT = "created by {username}@{hostname} (pid {pid}) at {timestamp}"
"""The text that ``LOCK_ENTRY`` matches, with the keys of a lock file as fields."""
_UNCHANGED = "nothing was changed"
START_KEY = "processStart"
"""The key that commands add to Pulumi's lock format. Pulumi ignores it."""
_TIME_PRECISION = 2.0
"""Seconds by which a process can seem younger than its lock, because both times are rounded."""
_LOCKING_PROGRAM = re.compile(r"(^|[ /])(pulumi|talos[-_]stacks[\w.-]*)( |$)")
"""Matches the programs whose locks lack ``START_KEY``: Pulumi, and any command of talos-stacks before 0.4.0."""


class ForeignLockError(PulumiError):
    """The stack is locked, and this host cannot check whether the holder still runs."""


@dataclass(frozen=True)
class LockHolder:
    """The process that holds a stack's lock, as the backend reports it."""

    host: str
    pid: int
    text: str
    user: str = field(default_factory=lambda: current_user().name)
    since: float | None = None
    """The Unix time at which it took the lock."""
    start: ProcessStart | None = None

    def is_alive(self) -> bool | None:
        """Return whether the process is still running, or None if it may be on another machine or in a container.

        Host names are not unique: CI runners share the name of their image, and workstations keep a default name.
        """
        if self.host != socket.gethostname():
            return None
        is_running = self._has_same_start(self.start) if self.start else self._is_older_than_lock()
        if is_running is not False:
            return is_running
        return None if is_pipeline() or self.user != current_user().name else False

    def _has_same_start(self, start: ProcessStart) -> bool | None:
        own = process_start(os.getpid())
        if own is None or (own.boot == start.boot and own.namespace != start.namespace):
            return None
        return process_start(self.pid) == start and bool(command_line(self.pid))  # a zombie has no command line

    def _is_older_than_lock(self) -> bool | None:
        """Judge a lock that has only a PID and a time. A process that started after that time has reused the PID."""
        command = command_line(self.pid)
        if not command or self.pid == os.getpid():
            return False
        if _LOCKING_PROGRAM.search(command):  # It may only seem younger, because the clock was set forward.
            return True
        process = owner_and_start_time(self.pid)
        if process is None or self.since is None:
            return None
        owner, started = process
        if started > self.since + _TIME_PRECISION:
            return False
        return True if owner == self.user else None


_UNKNOWN_HOLDER = LockHolder("", 0, "the backend does not name the holder", user="")


def holders_in_error(text: str) -> list[LockHolder]:
    """Return the holders in Pulumi's error about a locked stack. With Pulumi Cloud, the holder is unknown."""
    holders = [
        LockHolder(entry["host"], int(entry["pid"]), entry[0], entry["user"], _parse_time(entry["since"]))
        for entry in LOCK_ENTRY.finditer(text)
    ]
    return holders or [_UNKNOWN_HOLDER]


def holders_in_files(locks: Iterable[bytes]) -> list[LockHolder]:
    return [_parse_file(content) for content in locks]


def current_holders(stack: PulumiStack, *, must_read: bool = False) -> list[LockHolder]:
    """Return the holders of a stack's lock, or none if only Pulumi can read the backend.

    A bucket that does not answer has none either, because Pulumi checks its lock again. A caller that starts no Pulumi
    passes ``must_read``, which raises PulumiError instead.
    """
    return holders_in_files(_read_locks(stack, must_read=must_read))


def blocking_holders(stack: PulumiStack, error: str) -> list[LockHolder]:
    """Return the holders that made Pulumi fail. Only the lock files tell a process in a container from a dead one."""
    return current_holders(stack) or holders_in_error(error)


def require_dead_holders(
    stack: PulumiStack, holders: Sequence[LockHolder], force: bool, consequence: str = _UNCHANGED
) -> None:
    """Raise PulumiError unless every holder is dead. ``force`` assumes that for holders that cannot be checked."""
    for holder in holders:
        if holder.is_alive():
            raise PulumiError(
                f"an update of {stack.name} is still running: {holder.text}; {consequence}. Wait for it, or"
                " interrupt it with Ctrl-C, which lets it finish its current steps and save the state"
            )
    remote = [holder.text for holder in holders if holder.is_alive() is None]
    if remote and not force:
        command = address_command(f"talos-stacks recover --stack {stack.name} --force")
        raise ForeignLockError(
            f"{stack.name} is locked ({'; '.join(remote)}), and this host cannot check whether that update is still"
            f" running; {consequence}. Wait for it. Only if it has stopped, run: {command}"
        )


def require_unlocked(
    stack: PulumiStack, consequence: str = _UNCHANGED, ignoring: Collection[LockHolder] = (), *, must_read: bool = False
) -> None:
    """Raise PulumiError if the stack is locked. Pulumi's own error advises removing the lock, whoever holds it."""
    if holders := [holder for holder in current_holders(stack, must_read=must_read) if holder not in ignoring]:
        require_dead_holders(stack, holders, force=False, consequence=consequence)
        raise PulumiError(
            f"the stack is currently locked by an update that was killed: {holders[0].text}; {consequence}."
            f" Run `talos-stacks recover --stack {stack.name}`"
        )


def describe_lock(stack: PulumiStack) -> str:
    """Return a warning for the reader of a plan if the stack is locked, or else ""."""
    try:
        require_unlocked(stack, "no plan can be applied until the lock is gone, so save new plans after that")
    except PulumiError as error:
        return str(error)
    return ""


def _parse_file(content: bytes) -> LockHolder:
    try:
        lock = json.loads(content)
        text = LOCK_ENTRY_FORMAT.format_map(lock)
        start = ProcessStart(*lock[START_KEY]) if lock.get(START_KEY) else None
        since = _parse_time(lock["timestamp"])
        return LockHolder(lock["hostname"], int(lock["pid"]), text, lock["username"], since, start)
    except ValueError, LookupError, TypeError:
        return _UNKNOWN_HOLDER


def _parse_time(text: str) -> float | None:
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return None


def _read_locks(stack: PulumiStack, *, must_read: bool) -> list[bytes]:
    url, project = stack.backend_url_of_environment() or stack.backend_url(), project_name(stack.folder)
    if url.startswith(SCHEME):
        return list(StateFiles(url, stack.short_name, project).locks())
    if can_read_locks(url):
        try:
            return state_store.read_locks(url, project, stack.short_name)
        except state_store.BackendUnreadableError:
            if must_read:
                raise
    return []
