"""Start Pulumi, give it each signal exactly once, and wait for it. No other module starts Pulumi.

Pulumi cancels at the first signal, and abandons its running steps at the second (pkg/backend/cancellation_scope.go).
A terminal and GitLab's runner signal the child too, while GitHub's runner and `kill` signal only this process. A signal
does not say who else got it, so an idle second child serves as a witness: if it survives, the signal is forwarded.

A process group of the child's own would need no witness, but the child could then not use the terminal, and would
survive a SIGKILL of the job.
"""

import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from talos_stacks.core.console import terminal_clock

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_WITNESS = ("/bin/sh", "-c", "read line")
"""Runs until a signal kills it, or until this process closes the pipe or exits."""
_WITNESS_SECONDS = 0.5
_ECHO_SECONDS = 1.0
"""A parent such as `make` or `timeout` passes on a signal that its whole group has got. That is no second request."""


class Forwarder:
    """Counts the signals that ask this process to stop, and passes them on to a child."""

    def __init__(self, on_signal: Callable[[int], object]) -> None:
        self.count = 0
        self._on_signal = on_signal
        self._send: Callable[[int], None] | None = None
        self._witness: subprocess.Popen[bytes] | None = None
        self._is_handling = False
        self._echoes_until = 0.0

    def attach(self, send: Callable[[int], None]) -> None:
        """Forward with the ``send_signal`` of a child that has just started, also a signal that came before it."""
        self._replace_witness()
        self._send = send
        if self.count:
            send(signal.SIGTERM)

    def handle(self, number: int, _: object) -> None:
        if self._is_handling:
            return
        self._is_handling = True
        try:
            is_echo = time.monotonic() < self._echoes_until
            if self._send and self._witness and not self._has_reached_children(self._witness):
                if is_echo:
                    return
                self._send(number)
            else:
                self._echoes_until = time.monotonic() + _ECHO_SECONDS
            self.count += 1
        finally:
            self._is_handling = False
        self._on_signal(self.count)

    def close(self) -> None:
        if self._witness:
            with self._witness:
                self._witness.kill()

    def _has_reached_children(self, witness: subprocess.Popen[bytes]) -> bool:
        try:
            witness.wait(_WITNESS_SECONDS)
        except subprocess.TimeoutExpired:
            return False
        self._replace_witness()
        return True

    def _replace_witness(self) -> None:
        self.close()
        quiet = subprocess.DEVNULL
        self._witness = subprocess.Popen(_WITNESS, stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, env={})


@contextmanager
def forwarding(on_signal: Callable[[int], object] = lambda _: None) -> Iterator[Forwarder]:
    """Keep signals from interrupting the block, which starts a child and attaches it.

    ``on_signal`` gets the number of signals so far. Only the main thread receives signals.
    """
    forwarder = Forwarder(on_signal)
    with ExitStack() as cleanup:
        cleanup.callback(forwarder.close)
        if threading.current_thread() is threading.main_thread():
            for number in STOP_SIGNALS:
                cleanup.callback(signal.signal, number, signal.signal(number, forwarder.handle))
        yield forwarder


_waiting_work = ContextVar[Iterator[Callable[[], object]]]("waiting_work")


@contextmanager
def meanwhile[T](work: Callable[[], T]) -> Iterator[Callable[[], T]]:
    """Do some work while the block waits for its first output of Pulumi, and yield a function that returns the result.

    The work must be safe to repeat, which happens if it fails. Its error takes the place of the block's.
    It needs no thread, so Pulumi still gets every signal.
    """
    result = cache(work)
    with _waiting_work.set(iter([result])):
        try:
            yield result
        except Exception:
            result()
            raise


def shell_code(returncode: int) -> int:
    """Return the exit code that a shell reports for a process, also for one that a signal has killed."""
    return returncode if returncode >= 0 else 128 - returncode


Result = subprocess.CompletedProcess[str]
NO_UPDATE_CHECK: Mapping[str, str] = {"PULUMI_SKIP_UPDATE_CHECK": "true"}
FEWER_COLLECTIONS: Mapping[str, str] = {"GOGC": "400"}
"""Trades memory for time in a Go program. A short Pulumi command would spend a sixth of its time collecting garbage."""


@dataclass(frozen=True)
class Launch:
    """One run of Pulumi.

    Attributes:
        command: Pulumi and its arguments.
        environment: All of its variables, from ``pulumi_environment`` or from a lab.
        unlock: Removes the lock of the process with this ID. Pulumi handles signals only while it runs steps. Just
            before and after that, and in commands such as ``stack import``, a signal kills it while it holds the lock.
        on_start: Gets the process ID as soon as Pulumi runs.
    """

    command: Sequence[str]
    environment: Mapping[str, str] = field(repr=False)
    folder: Path | None = None
    unlock: Callable[[int], object] | None = None
    on_start: Callable[[int], object] | None = None

    @contextmanager
    def started(
        self, *, is_piped: bool = False, on_signal: Callable[[int], object] = lambda _: None
    ) -> Iterator[subprocess.Popen[str]]:
        """Start Pulumi, and wait for it after the block. No signal interrupts the block; each one goes to Pulumi.

        After SIGINT or SIGTERM, this raises KeyboardInterrupt once Pulumi has exited. It does so whatever the exit
        code, because a canceled Pulumi can exit with 0 although steps remain.
        """
        pipe = subprocess.PIPE if is_piped else None
        with nullcontext() if is_piped else terminal_clock.paused(), forwarding(on_signal) as signals:
            with subprocess.Popen(
                self.command,
                cwd=self.folder,
                env=self.environment,
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                encoding="utf-8",
                errors="replace",
            ) as process:
                signals.attach(process.send_signal)
                if self.on_start:
                    self.on_start(process.pid)
                yield process
            if self.unlock and -process.returncode in STOP_SIGNALS:
                self.unlock(process.pid)
        if signals.count:
            raise KeyboardInterrupt

    def run(self) -> int:
        """Run Pulumi with this process's terminal, and return its exit code."""
        with self.started() as process:
            return shell_code(process.wait())

    def capture(self, stdin: str = "", timeout: float | None = None) -> Result:
        """Run Pulumi and return its output. A ``timeout`` kills it and raises TimeoutExpired, so it is for reads."""
        with self.started(is_piped=True) as process:
            for work in _waiting_work.get(()):
                with suppress(Exception):  # raised again for whoever asks for the result
                    work()
            try:
                stdout, stderr = process.communicate(stdin, timeout)
            except subprocess.TimeoutExpired:
                process.kill()
                raise
        return subprocess.CompletedProcess(self.command, process.returncode, stdout, stderr)


Runner = Callable[[Launch], int]
"""Runs Pulumi, shows its output, and returns its exit code."""
