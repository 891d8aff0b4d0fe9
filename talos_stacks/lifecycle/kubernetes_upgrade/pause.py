"""A file lock with which the program asks its provider to pause a Kubernetes upgrade.

Only the program knows whether the update can stop. It cannot say so in an input, which a saved plan would reject.
The operating system releases the lock of a killed program, so a request never reaches a later update.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.locks import cluster_lock, is_held, release_and_remove

_SUFFIX = "-pause"


@contextmanager
def request_pause(credentials: Credentials) -> Iterator[None]:
    lock = cluster_lock(credentials, _SUFFIX)
    try:
        lock.acquire(timeout=10, blocking=True)  # The provider holds it for a moment when it checks.
        yield
    finally:
        release_and_remove(lock)


def is_pause_requested(credentials: Credentials) -> bool:
    return is_held(cluster_lock(credentials, _SUFFIX))
