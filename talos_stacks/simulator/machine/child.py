"""A real program as a child of the lab's process: its output goes to a file, and it never outlives the lab."""

import asyncio
import contextlib
import ctypes
import os
import signal
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None  # loaded here: between fork and exec nothing may be
_GRACE = 10.0  # real seconds between the polite and the rude end
_TAIL = 1 << 16  # bytes
_GO = {"GOMAXPROCS": "1"}
"""A dozen of them share one computer: with more threads, each spends much of its time looking for work."""


class Child:
    """Owns one process of a program at a time."""

    def __init__(self, program: Path, log: Path) -> None:
        """Start nothing yet; what it says is appended to ``log``."""
        self._program = program
        self._log = log
        self._process: asyncio.subprocess.Process | None = None

    @property
    def alive(self) -> bool:
        """Whether it runs."""
        return self._process is not None and self._process.returncode is None

    def output(self) -> str:
        """Return the end of what it has written."""
        with self._log.open("rb") as log:
            log.seek(max(self._log.stat().st_size - _TAIL, 0))
            return log.read().decode(errors="replace")

    async def start(self, options: Iterable[tuple[str, str]], program: Path | None = None) -> None:
        """Start it with options as ``--key=value``; some programs take one several times.

        ``program`` is another version of it than the one it began with.
        """
        with self._log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                str(program or self._program),
                *(f"--{key}={value}" for key, value in options),
                env=os.environ | _GO,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=_die_with_parent if sys.platform == "linux" else None,
            )

    async def stall(self, share: Callable[[], float]) -> None:
        """Let it stand still for this part of every second, as on a disk that is too slow, until cancelled."""
        try:
            while True:
                still = share()
                if still:
                    self._signal(signal.SIGSTOP)
                    await asyncio.sleep(still)
                    self._signal(signal.SIGCONT)
                await asyncio.sleep(1.0 - still)
        finally:
            self._signal(signal.SIGCONT)

    async def wait(self) -> int:
        """Wait for it to end by itself; returns its exit code."""
        return await self._process.wait() if self._process else 0

    async def stop(self) -> None:
        """End it politely, and rudely after a while."""
        if self._process and self.alive:
            self._process.terminate()
            try:
                await asyncio.wait_for(asyncio.shield(self._process.wait()), _GRACE)
            except TimeoutError:
                await self.kill()

    async def kill(self) -> None:
        """End it as a lost power supply does."""
        self.cut()
        await self.wait()

    def cut(self) -> None:
        """The same, without waiting until it is gone."""
        self._signal(signal.SIGKILL)

    def _signal(self, number: signal.Signals) -> None:
        if self._process and self.alive:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(number)


def _die_with_parent() -> None:
    assert _LIBC  # noqa: S101 - Linux only
    _LIBC.prctl(_PDEATHSIG, signal.SIGKILL)
