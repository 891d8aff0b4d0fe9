"""Give a child process each SIGINT and SIGTERM exactly once.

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
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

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
        """Handle a signal."""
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
        """End the witness."""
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


def shell_code(returncode: int) -> int:
    """Return the exit code that a shell reports for a process, also for one that a signal has killed."""
    return returncode if returncode >= 0 else 128 - returncode
