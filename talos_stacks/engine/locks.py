"""A file lock between processes that reports when it has to wait and leaves no file behind."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

lazy from filelock import FileLock, Timeout


@contextmanager
def hold(path: Path, on_wait: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Hold the lock at ``path``. If another process has it, call ``on_wait`` and block.

    The operating system releases the lock of a killed process, and the next holder removes its file.
    """
    lock = FileLock(path)
    try:
        lock.acquire(blocking=False)
    except Timeout:
        on_wait()
        lock.acquire()
    try:
        yield
    finally:
        # Removing the file before the release is safe: since 3.21, filelock retries if it locked a removed file.
        with suppress(OSError):
            path.unlink()
        lock.release()
