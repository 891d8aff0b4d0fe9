"""The timeline's lanes, and the axis that maps times to horizontal positions."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

_MAX_GAP_SECONDS = 300.0
"""Gaps without events that are longer than this are collapsed."""
_COLLAPSED_GAP_SECONDS = 30.0
"""The width of a collapsed gap."""
_TICKS = 6


@dataclass(frozen=True)
class Span:
    """An interval in seconds. ``state`` is its CSS class, and ``says`` its label."""

    start: float
    end: float
    state: str
    says: str


@dataclass(frozen=True)
class Mark:
    """An event at one point in time. ``state`` is its CSS class, and ``says`` its label."""

    at: float
    state: str
    says: str


@dataclass(frozen=True)
class Lane:
    """One row of the timeline: a node, or a cluster service such as etcd."""

    name: str
    spans: tuple[Span, ...]
    marks: tuple[Mark, ...] = ()


class Axis:
    """Maps times to positions, in percent from the left. Long gaps without events are collapsed."""

    def __init__(self, lanes: Sequence[Lane]) -> None:
        moments = sorted({moment for lane in lanes for moment in _moments(lane)}) or [0.0]
        self._offsets = {moments[0]: 0.0}
        for before, after in pairwise(moments):
            gap = after - before
            self._offsets[after] = self._offsets[before] + (gap if gap <= _MAX_GAP_SECONDS else _COLLAPSED_GAP_SECONDS)
        self._width = self._offsets[moments[-1]] or 1.0

    def at(self, moment: float) -> float:
        """Return the position of a time that occurs in the lanes."""
        return round(100 * self._offsets[moment] / self._width, 2)

    def ticks(self) -> list[tuple[float, str]]:
        """Return the position and label of each tick, counting from 0:00."""
        first, ticks, last = min(self._offsets), list[tuple[float, str]](), -100.0
        for moment in self._offsets:
            if self.at(moment) - last >= 100 / _TICKS and self.at(moment) <= 100 - 50 / _TICKS:
                last = self.at(moment)
                ticks.append((last, format_duration(moment - first)))
        return ticks


def format_duration(seconds: float) -> str:
    """Format a duration as M:SS, or as H:MM:SS from one hour."""
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{rest:02}" if hours else f"{minutes}:{rest:02}"


def _moments(lane: Lane) -> Iterable[float]:
    for span in lane.spans:
        yield from (span.start, span.end)
    for mark in lane.marks:
        yield mark.at
