"""Take a stack's lock in a directory or bucket backend, as Pulumi does (pkg/backend/diy/lock.go)."""

import json
import os
import socket
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from talos_stacks.engine.lock_holders import START_KEY, LockHolder, current_holders, holders_in_files, require_unlocked
from talos_stacks.engine.processes import current_user, process_start
from talos_stacks.engine.stack import PulumiStack, project_name
from talos_stacks.engine.state_store import remove_lock, write_lock
from talos_stacks.engine.statefiles import lock_folder


@contextmanager
def hold_stack_lock(stack: PulumiStack, consequence: str) -> Iterator[Callable[[], None]]:
    """Keep every update of a stack from starting. Raises PulumiError, which names the ``consequence``, if one runs.

    Yields a function that raises that error if an update has started anyway, because someone has removed the lock.
    """
    holder = {"pid": os.getpid(), "username": current_user().name, "hostname": socket.gethostname()}
    times = {"timestamp": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}", START_KEY: process_start(os.getpid())}
    content = json.dumps({**holder, **times}).encode()
    (own,) = holders_in_files([content])
    url, path = stack.backend_url(), _lock_path(stack, own)

    def require_no_other() -> None:
        require_unlocked(stack, consequence, ignoring=[own], must_read=True)

    try:
        write_lock(url, path, content)
        require_no_other()  # after the write, so that of two that start together at least one sees the other
        yield require_no_other
    finally:
        remove_lock(url, path)


def remove_killed_command_locks(stack: PulumiStack) -> None:
    """Remove the locks that killed callers of ``hold_stack_lock`` left. A killed update needs `recover` instead."""
    for holder in current_holders(stack):
        if holder.is_alive() is False:
            remove_lock(stack.backend_url(), _lock_path(stack, holder))


def _lock_path(stack: PulumiStack, holder: LockHolder) -> str:
    """Derive a lock's name from its holder, which tells it apart from Pulumi's own locks with their random names."""
    name = uuid.uuid5(uuid.NAMESPACE_OID, holder.text)
    return f"{lock_folder(project_name(stack.folder), stack.short_name)}{name}.json"
