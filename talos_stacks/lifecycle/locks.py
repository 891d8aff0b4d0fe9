"""File locks with which the program and its provider coordinate.

The operating system releases the lock of a killed process. The provider imports this module when it starts.
"""

import hashlib
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from filelock import BaseFileLock, FileLock, Timeout

if TYPE_CHECKING:
    from talos_stacks.clients.talos import Credentials


def shared_lock(key: bytes, suffix: str) -> BaseFileLock:
    """Return a non-blocking lock that all processes of this machine with the same key and suffix share."""
    name = hashlib.sha256(key).hexdigest()[:16]
    return FileLock(Path(tempfile.gettempdir(), f"talos-stacks-{name}{suffix}.lock"), mode=0o666, blocking=False)


def cluster_lock(credentials: "Credentials", suffix: str = "") -> BaseFileLock:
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
