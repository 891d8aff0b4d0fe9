"""Lanes of a timeline: where on a page a moment is."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

_IDLE = 300.0
"""Seconds in which nothing begins or ends; more of them are cut out."""
_CUT = 30.0
"""Seconds as which a cut is drawn."""
_TICKS = 6


@dataclass(frozen=True)
class Span:
    """A time, in seconds, in which something was in a state, which is a class of the style sheet."""

    start: float
    end: float
    state: str
    says: str


@dataclass(frozen=True)
class Mark:
    """A moment in which something happened."""

    at: float
    state: str
    says: str


@dataclass(frozen=True)
class Lane:
    """One machine, or what all of them make together."""

    name: str
    spans: tuple[Span, ...]
    marks: tuple[Mark, ...] = ()


class Axis:
    """Tells how far from the left a moment is, in percent; long times in which nothing happens take little room."""

    def __init__(self, lanes: Sequence[Lane]) -> None:
        """Take the moments of all lanes."""
        moments = sorted({moment for lane in lanes for moment in _moments(lane)}) or [0.0]
        self._places = {moments[0]: 0.0}
        for before, after in pairwise(moments):
            gap = after - before
            self._places[after] = self._places[before] + (gap if gap <= _IDLE else _CUT)
        self._whole = self._places[moments[-1]] or 1.0

    def at(self, moment: float) -> float:
        """Return the place of a moment of these lanes."""
        return round(100 * self._places[moment] / self._whole, 2)

    def ticks(self) -> list[tuple[float, str]]:
        """Return some places with their times, the first moment being 0:00."""
        first, found, last = min(self._places), list[tuple[float, str]](), -100.0
        for moment in self._places:
            if self.at(moment) - last >= 100 / _TICKS and self.at(moment) <= 100 - 50 / _TICKS:
                last = self.at(moment)
                found.append((last, clock(moment - first)))
        return found


def clock(seconds: float) -> str:
    """Return minutes and seconds, and hours where there are any."""
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{rest:02}" if hours else f"{minutes}:{rest:02}"


def _moments(lane: Lane) -> Iterable[float]:
    for span in lane.spans:
        yield from (span.start, span.end)
    for mark in lane.marks:
        yield mark.at
