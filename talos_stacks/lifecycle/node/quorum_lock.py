"""A file lock that stops the program and its provider from each taking down a control plane. See ADR 33."""

import hashlib
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from filelock import BaseFileLock, FileLock, Timeout

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until


@asynccontextmanager
async def quorum_lock(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> AsyncIterator[None]:
    """Hold the cluster's lock, from before the quorum check until other checks can see the node going down.

    The operating system releases the lock if its holder is killed. Raises NotReady.
    """
    lock = cluster_lock(credentials)

    async def try_lock() -> Unmet | None:
        try:
            lock.acquire()
        except Timeout:
            hint = "run `up` again when that node is back"
            return Unmet("another control plane is about to go down", hint, "the quorum lock")
        return None

    try:
        await poll_until(machine, try_lock, wait_options)
        yield
    finally:
        release_and_remove(lock)


def cluster_lock(credentials: Credentials, suffix: str = "") -> BaseFileLock:
    """Return a non-blocking lock that this machine's processes for one cluster share."""
    name = hashlib.sha256(credentials.ca).hexdigest()[:16]
    return FileLock(Path(tempfile.gettempdir(), f"talos-stacks-{name}{suffix}.lock"), mode=0o666, blocking=False)


def release_and_remove(lock: BaseFileLock) -> None:
    """Release a lock and remove its file, if the lock is held."""
    if lock.is_locked:  # Since 3.21, filelock retries if it has locked a removed file.
        with suppress(OSError):  # The file may belong to another user.
            Path(lock.lock_file).unlink()
    lock.release()
