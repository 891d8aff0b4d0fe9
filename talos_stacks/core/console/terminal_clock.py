"""Show a clock on a terminal whenever a command has printed nothing for a moment.

No wait has to ask for it. The clock takes one line, which is erased before the next output. It sees only what this
process writes, so code that reads the keyboard or gives the terminal to another program must run in ``paused``.
"""

import os
import re
import stat
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import IO, Any, cast

_SILENCE_SECONDS = 2
_TICK_SECONDS = 0.25
_ERASE_LINE = "\r\x1b[K"
_ESCAPE_SEQUENCE = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


class _Clock:
    """The clock of this process. It starts out paused, and has a thread only while it is not."""

    def __init__(self) -> None:
        self.terminal: IO[str] = sys.stderr
        self._lock = threading.RLock()  # a signal handler may print while its thread holds the lock
        self._pauses = 1
        self._ticker: tuple[threading.Thread, threading.Event] | None = None
        self._last_output = 0.0
        self._is_line_empty = True
        self._shown = ""

    def write(self, stream: IO[str], text: str) -> int:
        """Write to the terminal in place of the clock."""
        with self._lock:
            self._show("")
            self._last_output = time.monotonic()
            if visible := _ESCAPE_SEQUENCE.sub("", text):
                self._is_line_empty = visible.endswith(("\n", "\r"))
            return stream.write(text)

    def tick(self) -> None:
        """Show how long the silence has lasted, unless that would overwrite an unfinished line."""
        with self._lock:
            seconds = int(time.monotonic() - self._last_output)
            if seconds >= _SILENCE_SECONDS and self._is_line_empty and not self._pauses and self._is_in_foreground():
                # The cursor returns, so that a line from another program overwrites the clock instead of joining it.
                self._show(f"    still working after {seconds} s\r")

    def pause(self) -> None:
        """Erase the clock and end its thread."""
        with self._lock:
            self._pauses += 1
            self._show("")
            ticker, self._ticker = self._ticker, None
        if ticker:
            thread, stop = ticker
            stop.set()
            thread.join()

    def resume(self) -> None:
        """Undo one pause. A user's answer and another program's output both end with a new line."""
        with self._lock:
            self._pauses -= 1
            if self._pauses:
                return
            self._last_output, self._is_line_empty = time.monotonic(), True
            stop = threading.Event()
            thread = threading.Thread(target=self._tick_until, args=(stop,), daemon=True)
            thread.start()
            self._ticker = thread, stop

    def _tick_until(self, stop: threading.Event) -> None:
        while not stop.wait(_TICK_SECONDS):
            self.tick()

    def _show(self, line: str) -> None:
        if line != self._shown:
            self._shown = line
            with suppress(OSError):  # a closed terminal must not fail the command
                self.terminal.write(f"{_ERASE_LINE}{line}")
                self.terminal.flush()

    def _is_in_foreground(self) -> bool:
        """A background job would overwrite the shell's prompt."""
        try:
            return os.tcgetpgrp(self.terminal.fileno()) == os.getpgrp()
        except OSError:  # the terminal has no job control
            return True


class _WatchedStream:
    """A standard stream that tells the clock about each write."""

    def __init__(self, stream: IO[str]) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        return _clock.write(self._stream, text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


_clock = _Clock()


@contextmanager
def running() -> Iterator[None]:
    """Show the clock on stderr during the block, if that is a terminal that this process has to itself."""
    if not _has_terminal():
        yield
        return
    before = sys.stdout, sys.stderr
    _clock.terminal = sys.stderr
    sys.stdout, sys.stderr = (cast("IO[str]", _WatchedStream(it)) if it.isatty() else it for it in before)
    _clock.resume()
    try:
        yield
    finally:
        _clock.pause()
        sys.stdout, sys.stderr = before


@contextmanager
def paused() -> Iterator[None]:
    """Leave the terminal to the user or to another program during the block."""
    _clock.pause()
    try:
        yield
    finally:
        _clock.resume()


def read_answer() -> str:
    """Return the next line of standard input, or "" at its end."""
    with paused():
        return sys.stdin.readline()


def _has_terminal() -> bool:
    """At the other end of a pipe, a program such as a pager may be writing to the same terminal."""
    if not sys.stderr.isatty() or os.environ.get("TERM") == "dumb":
        return False
    try:
        mode = os.fstat(sys.stdout.fileno()).st_mode
    except OSError:
        return False
    return not (stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode))
