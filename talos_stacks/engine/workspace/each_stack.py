"""Read several stacks concurrently.

This takes processes, not threads: the address map is global to a process, and two clusters may use the same addresses.
"""

import multiprocessing
import os
import signal
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.secrets.masking import add_secrets, known_secrets
from talos_stacks.engine.errors import describe_error
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.project.environment import restore_environment

T = TypeVar("T")

PREVIEWS_AT_ONCE = min(8, (os.cpu_count() or 1) + 1)
"""A preview keeps a core busy, and needs several hundred megabytes."""
_START_METHOD = "fork" if sys.platform == "linux" else "spawn"
"""A fork saves each process the imports, which take longer than reading a small cluster. It is unsafe on macOS."""


@dataclass(frozen=True)
class Unreadable:
    """The reason why a stack could not be read."""

    error: str


def read_each(
    readers: Mapping[str, Callable[[StackFile], T]], folder: Path, *, at_once: int
) -> dict[str, T | Unreadable]:
    """Call each stack's reader, and return the results in the same order. Both must be picklable."""
    if not readers:
        return {}
    restore_environment(folder)
    for name in readers:
        ask_for_passphrase(name, folder)
    context = multiprocessing.get_context(_START_METHOD)
    with ProcessPoolExecutor(min(at_once, len(readers)), context, _exit_on_interrupt) as pool:
        with terminal_clock.paused():  # A fork could inherit the clock's lock while its thread holds it.
            futures = {name: pool.submit(_read_one, function, folder, name) for name, function in readers.items()}
        return {name: _result(future) for name, future in futures.items()}


def _exit_on_interrupt() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)


def _read_one(function: Callable[[StackFile], T], folder: Path, name: str) -> tuple[T | Unreadable, frozenset[str]]:
    """Return a stack's result, and the secrets that the parent process must mask when it prints that."""
    try:
        return function(read(name, folder)), known_secrets()
    except Exception as error:  # one stack must not hide the others
        return Unreadable(describe_error(error)), known_secrets()


def _result(future: Future[tuple[T | Unreadable, frozenset[str]]]) -> T | Unreadable:
    try:
        result, secrets = future.result()
    except BrokenProcessPool:
        return Unreadable("a process that read the stacks was killed; check this machine's memory, and try again")
    add_secrets(secrets)
    return result
