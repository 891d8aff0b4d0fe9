"""The time axis: linear, except for breaks that skip a long time in which nothing happens."""

import math
from collections.abc import Iterable
from itertools import pairwise

_MIN_BREAK_SECONDS = 300.0
_MIN_BREAK_SHARE = 0.2
"""A time without events is skipped if it exceeds both of these, the second as a share of the whole time."""
_BREAK_MARGIN_SECONDS = 45.0
"""The time that stays visible on each side of a break."""
_BREAK_PERCENT = 2.0
_STEPS = (5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600)
"""The possible distances between ticks, in seconds."""


class Axis:
    """Maps times to positions, in percent from the left. ``breaks`` has the start and end of each skipped time."""

    def __init__(self, moments: Iterable[float]) -> None:
        ordered = sorted(moments) or [0.0]
        self._first, self._last = ordered[0], ordered[-1]
        threshold = max(_MIN_BREAK_SECONDS, _MIN_BREAK_SHARE * (self._last - self._first))
        self.breaks = [
            (before + _BREAK_MARGIN_SECONDS, after - _BREAK_MARGIN_SECONDS)
            for before, after in pairwise(ordered)
            if after - before > threshold
        ]
        self._shown = self._last - self._first - sum(end - start for start, end in self.breaks) or 1.0

    def at(self, moment: float) -> float:
        """Return the position of a time."""
        skipped = passed = 0.0
        for start, end in self.breaks:
            inside = min(max(moment, start), end) - start
            skipped, passed = skipped + inside, passed + inside / (end - start)
        scale = (100 - _BREAK_PERCENT * len(self.breaks)) / self._shown
        return round((moment - self._first - skipped) * scale + passed * _BREAK_PERCENT, 2)

    def ticks(self, limit: int) -> list[tuple[float, str]]:
        """Return the position and label of about ``limit`` round times, counting from 0:00."""
        least = self._shown / limit
        step = next((step for step in _STEPS if step >= least), _STEPS[-1] * math.ceil(least / _STEPS[-1]))
        bounds = [self._first, *(bound for skipped in self.breaks for bound in skipped), self._last]
        return [
            (self.at(self._first + offset), format_duration(offset))
            for start, end in zip(bounds[::2], bounds[1::2], strict=True)
            for offset in range(math.ceil((start - self._first) / step) * step, int(end - self._first) + 1, step)
        ]


def format_duration(seconds: float) -> str:
    """Format a duration as M:SS, or as H:MM:SS from one hour."""
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{rest:02}" if hours else f"{minutes}:{rest:02}"


def format_seconds(seconds: float) -> str:
    """Format a duration with its unit, such as ``16 s``, ``8 min`` or ``2.5 h``. It is at least ``1 s``."""
    if seconds < 300:
        return f"{max(round(seconds), 1)} s"
    return f"{round(seconds / 60)} min" if seconds < 2 * 3600 else f"{seconds / 3600:.1f} h"
