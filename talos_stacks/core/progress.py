"""Progress events, and the one text form in which they travel from an operation through Pulumi to the CLI.

Pulumi carries only text, and plain ``pulumi up`` shows it as it is, so the form is a readable line::

    [PREFIX][NODE[ (ADDRESS)]: ][KEYWORD]DETAIL[ after SECONDS s][; last seen: OBSERVATION]

Only the prefix or the keyword gives the kind. Nothing depends on the wording of the detail, and any other line is an
activity. Operations pass the result of one of the functions below to their ``Report``.
"""

import os
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum
from typing import Protocol, Self

from talos_stacks.core.internal_variables import RELAYS_MESSAGES

WARNING_PREFIX = "warning: "
"""Starts a progress line that is a warning."""


class EventKind(Enum):
    """The meaning of an event. The value is its prefix or keyword."""

    ACTIVITY = ""
    STEP = "next: "
    WAIT = "waiting for "
    HEARTBEAT = "still "
    NOTICE = "note: "
    WARNING = WARNING_PREFIX
    CONSEQUENCE = "stopped: "
    IMPORT = "importing: "
    TIME_LIMIT = "time limit reached: "


_PREFIXES = (EventKind.NOTICE, EventKind.WARNING, EventKind.CONSEQUENCE, EventKind.IMPORT, EventKind.TIME_LIMIT)
_KEYWORDS = (EventKind.STEP, EventKind.WAIT, EventKind.HEARTBEAT)
_NODE = re.compile(r"(?P<node>[^\s:]+)(?: \((?P<address>[^\s()]+)\))?: ")
_AFTER, _SECONDS, _SEEN = " after ", " s", "; last seen: "


@dataclass(frozen=True)
class ProgressEvent:
    """Something that an operation reports. ``node`` is empty if it concerns no single node."""

    kind: EventKind
    detail: str
    node: str = ""
    address: str = ""
    seen: str = ""
    """What a step, wait or heartbeat has last observed."""
    seconds: int | None = None
    """How long the activity of a heartbeat has lasted."""

    def format(self) -> str:
        subject = f"{self.node} ({self.address})" if self.address else self.node
        subject = f"{subject}: " if subject else ""
        if self.kind in _PREFIXES:
            return f"{self.kind.value}{subject}{self.detail}"
        duration = "" if self.seconds is None else f"{_AFTER}{self.seconds}{_SECONDS}"
        seen = f"{_SEEN}{self.seen}" if self.seen else ""
        return f"{subject}{self.kind.value}{self.detail}{duration}{seen}"

    @classmethod
    def parse(cls, line: str) -> Self:
        kind, text = _split_kind(line, _PREFIXES)
        node = address = ""
        if subject := _NODE.match(text):
            node, address, text = subject["node"], subject["address"] or "", text[subject.end() :]
        if kind is EventKind.ACTIVITY:
            kind, text = _split_kind(text, _KEYWORDS)
        if kind not in _KEYWORDS:
            return cls(kind, text, node, address)
        detail, _, seen = text.partition(_SEEN)
        event = cls(kind, detail, node, address, seen)
        ongoing, _, seconds = detail.removesuffix(_SECONDS).rpartition(_AFTER)
        if kind is EventKind.HEARTBEAT and seconds.isdecimal():
            return replace(event, detail=ongoing, seconds=int(seconds))
        return event

    @property
    def description(self) -> str:
        """What the node does. A wait and its heartbeats have the same description."""
        return f"{self.kind.value}{self.detail}" if self.kind is EventKind.WAIT else self.detail


class _Machine(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def address(self) -> object: ...


type Subject = _Machine | str
"""A node with its address, only its name, or "" for no node."""


def activity(node: Subject, detail: str) -> str:
    """Describe what a node does now. The node's next event replaces this one."""
    return _line(EventKind.ACTIVITY, node, detail)


def step(node: Subject, detail: str, seen: str = "") -> str:
    """Name the step of a procedure that begins now, and the observation that has led to it."""
    return _line(EventKind.STEP, node, detail, seen)


def wait(node: Subject, condition: str, seen: str = "") -> str:
    """Name the condition that a node begins to wait for."""
    return _line(EventKind.WAIT, node, condition, seen)


def heartbeat(node: Subject, detail: str, seconds: float, seen: str = "") -> str:
    """Say that an activity, such as "pulling an image", continues."""
    return _line(EventKind.HEARTBEAT, node, detail, seen, round(seconds))


def still_waiting(node: Subject, condition: str, seconds: float, seen: str = "") -> str:
    """Return the heartbeat of a wait."""
    return heartbeat(node, ProgressEvent(EventKind.WAIT, condition).description, seconds, seen)


def notice(node: Subject, detail: str) -> str:
    """Ask the user to act, or report a result that no step shows. It stays on the screen."""
    return _line(EventKind.NOTICE, node, detail)


def warning(node: Subject, detail: str) -> str:
    """Report a risk, such as a skipped precaution with its reason. It stays on the screen."""
    return _line(EventKind.WARNING, node, detail)


def importing(node: Subject, detail: str) -> str:
    """Say that a node's first config, or without a node the bootstrap, only enters the Pulumi state."""
    return _line(EventKind.IMPORT, node, detail)


def consequence(detail: str) -> str:
    """Return the message of an error that only follows from another one. A summary shows the cause instead."""
    return _line(EventKind.CONSEQUENCE, "", detail)


def time_limit(detail: str) -> str:
    """Return the message of the error that ends an update at its time limit. It is no failure."""
    return _line(EventKind.TIME_LIMIT, "", detail)


def route(line: str, *, info: Callable[[str], None], warn: Callable[[str], None]) -> None:
    """Pass a warning to ``warn``, without its prefix, and any other event to ``info``."""
    kind, text = _split_kind(line, (EventKind.WARNING,))
    if kind is EventKind.WARNING:
        warn(text)
    else:
        info(text)


def is_ephemeral(line: str) -> bool:
    """Return whether Pulumi should show a line only while the update runs, and omit it from its diagnostics.

    That applies to steps, waits and heartbeats. An activity stays, because it can be a decision or a result. The log
    of a command's update keeps everything.
    """
    if os.environ.get(RELAYS_MESSAGES):
        return False
    return ProgressEvent.parse(line).kind in _KEYWORDS


def _line(kind: EventKind, node: Subject, detail: str, seen: str = "", seconds: int | None = None) -> str:
    name, address = (node, "") if isinstance(node, str) else (node.name, str(node.address))
    return ProgressEvent(kind, detail, name, address, seen, seconds).format()


def _split_kind(text: str, kinds: tuple[EventKind, ...]) -> tuple[EventKind, str]:
    kind = next((kind for kind in kinds if text.startswith(kind.value)), EventKind.ACTIVITY)
    return kind, text.removeprefix(kind.value)
