"""Estimate how long a Go build takes, and show how far it is."""

import os
import sys
import time
from collections.abc import Callable, Mapping

_BYTES_PER_SECOND = 95_000
"""How much source one core compiles, measured with Pulumi's packages on a 2 GHz Xeon."""
_LINK_SHARE = 0.03
"""An allowance for the linker's time on one core, as a share of the compiler's."""
_USEFUL_CORES = 8
"""With more cores, packages mostly wait for their imports."""
_TRUSTED_AFTER = 0.1
"""The share of the source after which this machine's pace replaces the estimate."""
_LONGEST_SILENCE = 60
"""The seconds after which a log gets a line, even if no further tenth is done."""


class BuildProgress:
    """One updating line on a terminal, and a line for each tenth elsewhere."""

    def __init__(self, sizes: Mapping[str, int], report: Callable[[str], None]) -> None:
        """``sizes`` has the bytes of source in each package that must be compiled."""
        self._pending = dict(sizes)
        self._packages = len(sizes)
        self._total = max(sum(sizes.values()), 1)
        self._done = 0
        self._report = report
        self._started = time.monotonic()
        self._last_line = self._started
        self._last_tenth = 0
        self._cores = _count_cores()
        self._compile_time = self._total / _BYTES_PER_SECOND / min(self._cores, _USEFUL_CORES)
        self._link_time = self._total / _BYTES_PER_SECOND * _LINK_SHARE

    def estimate(self) -> str:
        """Return the expected duration of the whole build, as text."""
        cores = "1 idle core" if self._cores == 1 else f"{self._cores} idle cores"
        return f"about {format_estimate(self._compile_time + self._link_time)} on {cores}"

    def advance(self, line: str) -> None:
        """Take a line of ``go build -v``, which names each package when it starts to compile it."""
        if line not in self._pending:
            return
        self._done += self._pending.pop(line)
        now = time.monotonic()
        tenth = self._done * 10 // self._total
        if sys.stderr.isatty():
            show_status(self._describe(now - self._started))
        elif tenth > self._last_tenth or now - self._last_line > _LONGEST_SILENCE:
            self._last_tenth = tenth
            self._last_line = now
            self._report(self._describe(now - self._started))

    def _describe(self, elapsed: float) -> str:
        share = self._done / self._total
        count = f"    {int(share * 100):3}%  {self._packages - len(self._pending)} of {self._packages} packages"
        if not self._pending:
            return f"{count}, linking"
        slowdown = 1.0
        if share >= _TRUSTED_AFTER:
            slowdown = elapsed / (share * self._compile_time)
        left = ((1 - share) * self._compile_time + self._link_time) * slowdown
        return f"{count}, about {format_estimate(left)} left"


def show_status(line: str) -> None:
    """Replace the last line of a terminal. Anywhere else, do nothing."""
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{line}")
        sys.stderr.flush()


def format_estimate(seconds: float) -> str:
    """Format a duration in tens of seconds, or in minutes from a minute and a half."""
    if seconds < 90:
        return f"{max(round(seconds / 10), 1) * 10} s"
    return f"{round(seconds / 60)} min"


def _count_cores() -> int:
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
