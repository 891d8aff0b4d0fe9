"""Combine the journal and Pulumi's output into the view that suits the output stream."""

import contextlib
import os
import sys
import threading
import time
from collections.abc import Iterator
from typing import IO

from talos_stacks.cli.output.terminal import colorize, printable
from talos_stacks.simulator import journal
from talos_stacks.simulator.rehearsal.progress.engine_output import EngineOutput
from talos_stacks.simulator.rehearsal.progress.live import LiveDisplay
from talos_stacks.simulator.rehearsal.progress.plain import PlainDisplay
from talos_stacks.simulator.rehearsal.replay import History
from talos_stacks.simulator.run import Run

_REFRESH_SECONDS = 0.2


class View:
    """The progress of one update. Its methods may be called from different threads."""

    def __init__(self, run: Run, stream: IO[str], *, start: int, verbose: bool, brief: bool) -> None:
        self._stream, self._verbose, self._brief = stream, verbose, brief
        is_live = stream.isatty() and os.environ.get("TERM") != "dumb" and not verbose
        self._display = (LiveDisplay if is_live else PlainDisplay)(stream, brief=brief)
        self._output = EngineOutput()
        self._reader, self._history = journal.Reader(run.journal), History(start=start)
        self._started = time.monotonic()
        self._lock = threading.Lock()

    @property
    def errors(self) -> tuple[str, ...]:
        """The errors that explain a failure. The view has not printed them, unless it is verbose."""
        return self._output.errors

    @property
    def warnings(self) -> tuple[str, ...]:
        """The distinct warnings."""
        return self._output.warnings

    def engine_line(self, line: str) -> None:
        """Handle a line of Pulumi's output."""
        line = journal.redact_keys(line)
        with self._lock:
            notice = self._output.feed(line)
            if self._verbose:
                self._display.print(printable(line, self._stream))
            elif notice and not (self._brief and notice.is_warning):
                before, prefix, text = printable(notice.text, self._stream).partition("warning:")
                self._display.print(f"{before}{colorize(prefix, 'yellow', self._stream)}{text}")

    def refresh(self, *, is_last: bool = False) -> None:
        """Show the journal's new entries."""
        if self._verbose:
            return
        with self._lock:
            elapsed = time.monotonic() - self._started
            for entry in self._reader.read():
                self._history.observe(entry)
                self._display.observe(self._history, entry["machine"], elapsed)
            if is_last:
                self._display.finish(self._history, elapsed)
            else:
                self._display.refresh(self._history, self._output.activity, elapsed)


@contextlib.contextmanager
def follow(run: Run, title: str, *, start: int, verbose: bool = False, brief: bool = False) -> Iterator[View]:
    """Print a title, and show an update on stdout while the block runs.

    Args:
        run: The lab.
        title: The first line.
        start: The number of the update's first journal entry.
        verbose: Print Pulumi's output instead of the view.
        brief: The update is only a preparation, so leave neither its steps nor its warnings in the output.
    """
    stream, done = sys.stdout, threading.Event()
    stream.write(f"{printable(title, stream)}\n")
    stream.flush()
    view = View(run, stream, start=start, verbose=verbose, brief=brief)

    def refresh_until_done() -> None:
        with contextlib.suppress(OSError):  # a closed stream also fails the last refresh, in the caller's thread
            while not done.wait(_REFRESH_SECONDS):
                view.refresh()

    thread = threading.Thread(target=refresh_until_done, daemon=True)
    thread.start()
    try:
        yield view
    finally:
        done.set()
        thread.join()
        view.refresh(is_last=True)
