"""Find out who holds the lock of a stack, and whether that update still runs."""

import json
import os
import re
import socket
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from talos_stacks.pulumi_cli.processes import command_line, current_user
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack, project_name
from talos_stacks.pulumi_cli.stack_errors import LOCK_ENTRY, LOCK_ENTRY_FORMAT
from talos_stacks.pulumi_cli.statefiles import SCHEME, StateFiles

_UNCHANGED = "nothing was changed"
_HOLDER_COMMAND = re.compile(r"pulumi|talos.stacks\b.* (reboot|wipe|reset|recover)\b")
"""Matches the command lines of the programs that take a stack's lock."""


@dataclass(frozen=True)
class LockHolder:
    """The process that holds a stack's lock, as the backend reports it."""

    host: str
    pid: int
    text: str
    user: str = field(default_factory=lambda: current_user().name)

    def is_alive(self) -> bool | None:
        """Return whether the process is still running, or None if it may be on another machine.

        Host names are not unique: CI runners share the name of their image, and workstations keep a default name.
        """
        if self.host != socket.gethostname():
            return None
        if self.pid != os.getpid() and _HOLDER_COMMAND.search(command_line(self.pid)):
            return True
        is_ci = os.environ.get("CI", "").lower() not in ("", "0", "false")
        return None if is_ci or self.user != current_user().name else False


_UNKNOWN_HOLDER = LockHolder("", 0, "the backend does not name the holder", user="")


def holders_in_error(text: str) -> list[LockHolder]:
    """Return the holders in Pulumi's error about a locked stack. With Pulumi Cloud, the holder is unknown."""
    entries = LOCK_ENTRY.finditer(text)
    return [LockHolder(entry["host"], int(entry["pid"]), entry[0], entry["user"]) for entry in entries] or [
        _UNKNOWN_HOLDER
    ]


def holders_in_files(locks: Iterable[bytes]) -> list[LockHolder]:
    """Return the holder of each lock file."""
    return [_parse_file(content) for content in locks]


def current_holders(stack: PulumiStack) -> list[LockHolder]:
    """Return the holders of a stack's lock, or none if only Pulumi can read the backend."""
    return holders_in_files(_read_locks(stack))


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
        raise PulumiError(
            f"{stack.name} is locked ({'; '.join(remote)}), and this host cannot check whether that update is still"
            f" running; {consequence}. Wait for it. Only if it has stopped, run:"
            f" talos-stacks recover --stack {stack.name} --force"
        )


def require_unlocked(stack: PulumiStack, consequence: str = _UNCHANGED, ignoring: Collection[LockHolder] = ()) -> None:
    """Raise PulumiError if the stack is locked. Pulumi's own error advises removing the lock, whoever holds it."""
    if holders := [holder for holder in current_holders(stack) if holder not in ignoring]:
        require_dead_holders(stack, holders, force=False, consequence=consequence)
        raise PulumiError(
            f"the stack is currently locked by an update that was killed: {holders[0].text}; {consequence}."
            f" Run `talos-stacks recover --stack {stack.name}`"
        )


def _parse_file(content: bytes) -> LockHolder:
    try:
        lock = json.loads(content)
        return LockHolder(lock["hostname"], lock["pid"], LOCK_ENTRY_FORMAT.format_map(lock), lock["username"])
    except (ValueError, LookupError, TypeError):
        return _UNKNOWN_HOLDER


def can_read_locks(url: str) -> bool:
    """Return whether the lock files of a backend can be read without Pulumi."""
    has_s3_key = bool(os.environ.get("AWS_ACCESS_KEY_ID")) and "profile=" not in url
    return url.startswith(SCHEME) or (url.startswith("s3://") and has_s3_key)


def _read_locks(stack: PulumiStack) -> list[bytes]:
    """Return the lock files, or none if only Pulumi can read them. Pulumi checks the lock in any case."""
    url, project = stack.backend_url(), project_name(stack.folder)
    if url.startswith(SCHEME):
        return list(StateFiles(url, stack.short_name, project).locks())
    if can_read_locks(url):
        from talos_stacks.pulumi_cli import state_store  # takes 0.1 s to import

        with suppress(state_store.BackendUnreadableError):
            return state_store.read_locks(url, project, stack.short_name)
    return []
