"""The result of a rehearsal, which the terminal summary and the HTML report present."""

from dataclasses import dataclass
from enum import StrEnum

from talos_stacks.engine.erasure.erasure_text import Descriptions


class Kind(StrEnum):
    """What a rehearsal has tried."""

    CHANGE = "change"
    """The working tree was applied to a running cluster."""
    CREATION = "creation"
    """A cluster was created or restored, and no change was applied to it."""


class Stage(StrEnum):
    """The part of a rehearsal that failed."""

    BASE = "base"
    """The base revision did not come up, so the change was not tried."""
    UPDATE = "update"
    """The deployment of the working tree."""
    SIMULATOR = "simulator"
    """The simulator itself, at any time."""


@dataclass(frozen=True)
class Failure:
    """Why a rehearsal failed, and what to do next. Both are plain text of one or more lines."""

    stage: Stage
    cause: str
    next_step: str


@dataclass(frozen=True)
class Outcome:
    """The result of a rehearsal."""

    kind: Kind
    base: str = ""
    """What a change started from, such as "HEAD (1a2b3c4)" or "the running lab"."""
    revision: str = ""
    """The id of the commit that the machine configs are compared with, or "" if there is none."""
    reason: str = ""
    """A clause that explains why a creation rehearsed no change."""
    change_start: int = 0
    """The sequence number of the change's first journal entry."""
    seconds: float = 0.0
    """The duration of the whole rehearsal, in real time."""
    base_seconds: float = 0.0
    """The part of ``seconds`` in which the base came up."""
    failure: Failure | None = None
    warnings: tuple[str, ...] = ()
    """The limits of this rehearsal, and the warnings of the working tree's update."""
    erasures: Descriptions = ()
    """What the preview of the change has listed."""
