"""Take a stack's lock in a directory or bucket backend, as Pulumi does (pkg/backend/diy/lock.go)."""

import json
import os
import socket
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from talos_stacks.pulumi_cli.lock_holders import holders_in_files, require_unlocked
from talos_stacks.pulumi_cli.processes import current_user
from talos_stacks.pulumi_cli.stack import PulumiStack, project_name
from talos_stacks.pulumi_cli.state_store import remove_lock, write_lock
from talos_stacks.pulumi_cli.statefiles import lock_folder


@contextmanager
def hold_stack_lock(stack: PulumiStack, consequence: str) -> Iterator[Callable[[], None]]:
    """Keep every update of a stack from starting. Raises PulumiError, which names the ``consequence``, if one runs.

    Yields a function that raises that error if an update has started anyway, because someone has removed the lock.
    """
    holder = {"pid": os.getpid(), "username": current_user().name, "hostname": socket.gethostname()}
    content = json.dumps({**holder, "timestamp": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"}).encode()
    url, path = stack.backend_url(), f"{lock_folder(project_name(stack.folder), stack.short_name)}{uuid.uuid4()}.json"

    def require_no_other() -> None:
        require_unlocked(stack, consequence, ignoring=holders_in_files([content]))

    try:
        write_lock(url, path, content)
        require_no_other()  # after the write, so that of two that start together at least one sees the other
        yield require_no_other
    finally:
        remove_lock(url, path)
