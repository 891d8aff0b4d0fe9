"""File locks with which the program and its provider coordinate.

The operating system releases the lock of a killed process. The provider imports this module when it starts.
"""

import hashlib
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from filelock import BaseFileLock, FileLock, Timeout

lazy from talos_stacks.clients.talos import Credentials

_PAUSE_SUFFIX = "-pause"


def shared_lock(key: bytes, suffix: str) -> BaseFileLock:
    """Return a non-blocking lock that all processes of this machine with the same key and suffix share."""
    name = hashlib.sha256(key).hexdigest()[:16]
    return FileLock(Path(tempfile.gettempdir(), f"talos-stacks-{name}{suffix}.lock"), mode=0o666, blocking=False)


def cluster_lock(credentials: Credentials, suffix: str = "") -> BaseFileLock:
    """Return a non-blocking lock that this machine's processes for one cluster share."""
    return shared_lock(credentials.ca, suffix)


def is_held(lock: BaseFileLock) -> bool:
    """Return whether someone else holds a lock. The check itself holds a free lock for a moment."""
    try:
        lock.acquire()
    except Timeout:
        return True
    release_and_remove(lock)
    return False


def release_and_remove(lock: BaseFileLock) -> None:
    if lock.is_locked:  # Since 3.21, filelock retries if it has locked a removed file.
        with suppress(OSError):  # The file may belong to another user.
            Path(lock.lock_file).unlink()
    lock.release()


@contextmanager
def request_pause(credentials: Credentials) -> Iterator[None]:
    """Ask the provider to pause a Kubernetes upgrade during the block.

    Only the program knows whether the update can stop. It cannot say so in an input, which a saved plan would reject.
    The lock ends with a killed program, so a request never reaches a later update.
    """
    lock = cluster_lock(credentials, _PAUSE_SUFFIX)
    try:
        lock.acquire(timeout=10, blocking=True)  # The provider holds it for a moment when it checks.
        yield
    finally:
        release_and_remove(lock)


def is_pause_requested(credentials: Credentials) -> bool:
    return is_held(cluster_lock(credentials, _PAUSE_SUFFIX))
