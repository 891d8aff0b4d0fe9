"""Render a self-contained HTML report of a cluster, for `status --output html` and for rehearsals."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise, zip_longest
from typing import Any
lazy import json
lazy import math
lazy from pathlib import Path

lazy from jinja2 import Environment, FileSystemLoader, StrictUndefined

from talos_stacks.core.console.durations import format_seconds
from talos_stacks.state.erasures import Descriptions, erasure_title
lazy from talos_stacks.core.secrets.masking import mask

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


_NARROW_BAR, _WIDE_BAR = 260, 640
"""The least width of a bar in pixels, below and above the width at which page.css switches to the wide layout."""
_CHARACTER, _PADDING = 7.5, 10
"""An upper bound for the average width of a label's characters, and the space around a label, in pixels."""
_NARROW_TICKS, _WIDE_TICKS = 5, 10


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
    notes: tuple[Mark, ...] = ()
    """Labels below the bar. Unlike the label of a span, they are shown however little room there is."""


@dataclass(frozen=True)
class Label:
    """A text at a position in percent. ``width`` is in pixels, and the rows count down from the bar."""

    position: float
    text: str
    width: int
    narrow_row: int = 0
    wide_row: int = 0


@dataclass(frozen=True)
class Box:
    """The part of a span between two breaks, in percent. Its text is shown if it has ``text_width`` pixels."""

    left: float
    width: float
    state: str
    text: str
    text_width: int
    title: str


class Timeline:
    """Lays out lanes on a common axis."""

    def __init__(self, lanes: Sequence[Lane]) -> None:
        self.axis, self._first = Axis(_moments(lanes)), min(_moments(lanes), default=0.0)
        self.states = {span.state for lane in lanes for span in lane.spans}
        self.states |= {mark.state for lane in lanes for mark in lane.marks}
        self.label_widths = sorted({_width(span.says) for lane in lanes for span in lane.spans})

    def time(self, moment: float) -> str:
        """Format a time as the axis does."""
        return format_duration(moment - self._first)

    def boxes(self, lane: Lane) -> Iterator[Box]:
        for span in lane.spans:
            title = f"{span.says}: {format_seconds(span.end - span.start)} from {self.time(span.start)}"
            inside = (bound for skipped in self.axis.breaks for bound in skipped if span.start < bound < span.end)
            for left, right in list(pairwise(map(self.axis.at, [span.start, *inside, span.end])))[::2]:
                yield Box(left, round(right - left, 2), span.state, span.says, _width(span.says), title)

    def notes(self, lane: Lane) -> list[Label]:
        """Return a lane's notes, in rows in which they do not overlap."""
        return _stack([(self.axis.at(note.at), note.says) for note in lane.notes])

    def breaks(self) -> list[tuple[float, float]]:
        """Return the left edge and the width of each break."""
        edges = ((self.axis.at(start), self.axis.at(end)) for start, end in self.axis.breaks)
        return [(left, round(right - left, 2)) for left, right in edges]

    def break_notes(self) -> list[Label]:
        """Return a label for each break, with the time that it skips."""
        skipped = self.axis.breaks
        return _stack([(self.axis.at((a + b) / 2), f"{format_seconds(b - a)} skipped") for a, b in skipped])

    def ticks(self, *, is_wide: bool) -> Iterator[Label]:
        """Yield the ticks whose labels fit to their right."""
        limit, bar = (_WIDE_TICKS, _WIDE_BAR) if is_wide else (_NARROW_TICKS, _NARROW_BAR)
        free = 0.0
        for position, text in self.axis.ticks(limit):
            end = position + 100 * _width(text) / bar
            if position >= free and end <= 100:
                free = end
                yield Label(position, text, _width(text))


def _moments(lanes: Sequence[Lane]) -> Iterator[float]:
    for lane in lanes:
        yield from (moment for span in lane.spans for moment in (span.start, span.end))
        yield from (mark.at for mark in lane.marks)


def _width(text: str) -> int:
    return round(len(text) * _CHARACTER + _PADDING)


def _stack(notes: Sequence[tuple[float, str]]) -> list[Label]:
    rows = zip(notes, _rows(notes, _NARROW_BAR), _rows(notes, _WIDE_BAR), strict=True)
    return [Label(position, text, _width(text), narrow, wide) for (position, text), narrow, wide in rows]


def _rows(notes: Iterable[tuple[float, str]], bar: int) -> Iterator[int]:
    """Yield the first free row for each note. A note is centered on its position, but stays within the bar."""
    ends: dict[int, float] = {}
    for position, text in notes:
        left = min(max(position * bar / 100 - _width(text) / 2, 0), bar - _width(text))
        row = next((row for row, end in ends.items() if end <= left), len(ends))
        ends[row] = left + _width(text)
        yield row


@dataclass(frozen=True)
class Group:
    """Nodes that have identical changes."""

    machines: tuple[str, ...]
    changes: tuple[Mapping[str, Any], ...]
    """Each has ``path``, ``kind``, ``secret``, ``cause`` (file and line), and ``old`` and ``new`` unless redacted.

    The page omits the values of one with ``private``."""
    only: str | None = None
    """``old`` or ``new`` if the nodes exist on that side only."""


def grouped(nodes: Iterable[Mapping[str, Any]]) -> tuple[Group, ...]:
    """Return the nodes that differ, grouped by their changes."""
    groups: dict[str, list[Mapping[str, Any]]] = {}
    for node in nodes:
        if node["only"] or node["changes"]:
            groups.setdefault(json.dumps([node["only"], node["changes"]]), []).append(node)
    return tuple(
        Group(tuple(node["node"] for node in members), tuple(members[0]["changes"]), members[0]["only"])
        for members in groups.values()
    )


@dataclass(frozen=True)
class Figure:
    """A key figure. ``tone`` is "", or "caution" or "bad" if the figure needs the reader's attention."""

    name: str
    value: str
    note: str = ""
    tone: str = ""


@dataclass(frozen=True)
class Page:
    """The content of a report. Empty sections are omitted."""

    about: str
    """The subject of the report, and when it was created."""
    is_well: bool
    verdict: str
    cluster: Mapping[str, Any]
    """The topology, as `talos-stacks draw --output json` prints it. Only its ``name`` is required."""
    states: Mapping[str, str] = frozendict()
    """Each node's stage, by name. Nodes that are not running are highlighted."""
    findings: Sequence[str] = ()
    changes: Sequence[Group] = ()
    compared: str = ""
    """A description of what the changes are relative to."""
    lanes: Sequence[Lane] = ()
    unit: str = ""
    """A description of the timeline's time scale."""
    rows: Sequence[Mapping[str, str]] = ()
    """The table of nodes. All rows have the same columns."""
    not_compared: str = ""
    """The reason why the page cannot show changes, if it should."""
    summary: str = ""
    """One sentence that says what happened."""
    needs_caution: bool = False
    """Whether a good verdict proves little or has a high price, so that it must not be green."""
    cause: str = ""
    """The complete errors of a failure."""
    next_step: str = ""
    figures: Sequence[Figure] = ()
    order: Sequence[Mapping[str, str]] = ()
    """The batches of nodes in the order of their change, each with the steps by node name."""
    erasures: Descriptions = ()


def html(page: Page) -> str:
    """Render the report as one file with no scripts or external resources, for any screen width and for print."""
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    template = environment.get_template("page.html.j2")
    text = template.render(
        page=page, timeline=Timeline(page.lanes), erasure_title=erasure_title(page.erasures), split_code=_split_code
    )
    return mask(text) + "\n"


def _split_code(message: str) -> Iterable[tuple[str, str]]:
    """Return each piece of prose with the code in backticks that follows it. A split secret could not be masked."""
    parts = re.split(r"`([^`\n]+)`", mask(message))
    return zip_longest(parts[::2], parts[1::2], fillvalue="")
