"""Run a real program as a child process that logs to a file and never outlives the lab."""

import asyncio
import contextlib
import ctypes
import os
import signal
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None  # loading it between fork and exec would be unsafe
_GRACE = 10.0  # real seconds between SIGTERM and SIGKILL
_TAIL = 1 << 16  # bytes
_GO_ENVIRONMENT = {"GOMAXPROCS": "1"}
"""A dozen Go programs share one host. With more threads, each scheduler wastes much of its time spinning."""


class ChildProcess:
    """Runs one process of a program at a time, and appends its output to ``log``."""

    def __init__(self, program: Path, log: Path) -> None:
        self._program = program
        self._log = log
        self._process: asyncio.subprocess.Process | None = None

    @property
    def alive(self) -> bool:
        return self._process is not None and self._process.returncode is None

    def output(self) -> str:
        """Return the end of the log."""
        with self._log.open("rb") as log:
            log.seek(max(self._log.stat().st_size - _TAIL, 0))
            return log.read().decode(errors="replace")

    async def start(self, options: Iterable[tuple[str, str]], program: Path | None = None) -> None:
        """Start the process with each option as ``--key=value``. An option may be repeated.

        ``program`` overrides the default binary, for example with another version.
        """
        with self._log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                str(program or self._program),
                *(f"--{key}={value}" for key, value in options),
                env=os.environ | _GO_ENVIRONMENT,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=_die_with_parent if sys.platform == "linux" else None,
            )

    async def stall(self, fraction: Callable[[], float]) -> None:
        """Pause the process for a fraction of every second, to simulate a slow disk. Runs until canceled."""
        try:
            while True:
                paused = fraction()
                if paused:
                    self._signal(signal.SIGSTOP)
                    await asyncio.sleep(paused)
                    self._signal(signal.SIGCONT)
                await asyncio.sleep(1.0 - paused)
        finally:
            self._signal(signal.SIGCONT)

    async def wait(self) -> int:
        return await self._process.wait() if self._process else 0

    async def stop(self) -> None:
        """Send SIGTERM, then SIGKILL after a grace period."""
        if self._process and self.alive:
            self._process.terminate()
            try:
                await asyncio.wait_for(asyncio.shield(self._process.wait()), _GRACE)
            except TimeoutError:
                await self.kill()

    async def kill(self) -> None:
        """Send SIGKILL, as in a power loss, and wait for the process to exit."""
        self.kill_nowait()
        await self.wait()

    def kill_nowait(self) -> None:
        self._signal(signal.SIGKILL)

    def _signal(self, number: signal.Signals) -> None:
        if self._process and self.alive:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(number)


def _die_with_parent() -> None:
    assert _LIBC  # noqa: S101 - Linux only
    _LIBC.prctl(_PDEATHSIG, signal.SIGKILL)
