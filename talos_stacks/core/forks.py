"""Run a task on a second core, in a fork that inherits all that the process has computed."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from talos_stacks.core.console import terminal_clock


@contextmanager
def forked(task: Callable[[], object]) -> Iterator[Callable[[], bool]]:
    """Start a task, and yield a function that waits for it once and returns whether it succeeded.

    The fork reports no error, so the caller repeats a failed task. A task that nobody has waited for is killed at
    the end of the block.
    """
    with terminal_clock.paused():  # A fork could inherit the clock's lock while its thread holds it.
        process = os.fork()
        if not process:
            code = 1
            try:
                task()
                code = 0
            finally:
                os._exit(code)
    is_running = True

    def wait() -> bool:
        nonlocal is_running
        status = None
        with suppress(ChildProcessError):  # whoever started this process may have set SIGCHLD to be ignored
            _, status = os.waitpid(process, 0)
        is_running = False
        return status == 0

    try:
        yield wait
    finally:
        if is_running:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
            wait()
