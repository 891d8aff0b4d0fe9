"""Compute a result on a second core, in a fork of this process, while this process does other work."""

import multiprocessing
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import TypeVar

from talos_stacks.core import terminal_clock

T = TypeVar("T")


@contextmanager
def computing(function: Callable[[], T]) -> Iterator[Callable[[], T]]:
    """Start a function without side effects, and yield a function that waits for its picklable result.

    If no fork is possible, or the fork fails in any way, the function runs in this process when its result is needed.
    So it raises its own exceptions. Leaving the block stops the fork.
    """
    with ExitStack() as cleanup:
        with terminal_clock.paused():  # The clock has a thread, which would prevent the fork.
            result = cleanup.enter_context(_forked(function))
        yield result


@contextmanager
def _forked(function: Callable[[], T]) -> Iterator[Callable[[], T]]:
    if not _can_fork():
        yield function
        return
    receiver, sender = multiprocessing.Pipe(duplex=False)
    process = multiprocessing.get_context("fork").Process(target=_send_result, args=(function, receiver, sender))

    def result() -> T:
        with suppress(EOFError, OSError):
            received: T = receiver.recv()
            return received
        return function()

    with receiver:
        with sender, suppress(OSError):  # at a limit of processes or memory
            process.start()
        try:
            yield result
        finally:
            if process.pid:
                process.kill()
                process.join()


def _can_fork() -> bool:
    """A fork is unsafe on macOS and in a process with threads, and useless with one core."""
    if sys.platform == "linux":
        threads = list(Path("/proc/self/task").glob("*"))
        return len(threads) == 1 and len(os.sched_getaffinity(0)) > 1
    return False


def _send_result(function: Callable[[], object], receiver: Connection, sender: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    receiver.close()  # or sending would block forever after the parent is killed
    with suppress(Exception):
        sender.send(function())
