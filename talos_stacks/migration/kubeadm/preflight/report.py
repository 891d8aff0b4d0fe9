"""What a preflight finds, how heavy it is, and what is accepted by name."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from talos_stacks.findings import Finding, Place, near, show
from talos_stacks.migration.kubeadm.conversion_report import Waived

INPUT = Place(file="input")
"""Where something is that was not handed in."""


class Severity(StrEnum):
    """How heavy a problem is."""

    STOP = "stop"
    """The move must not begin."""
    UNKNOWN = "unknown"
    """Nobody can say without more evidence: the move must not begin either."""
    WARNING = "warning"
    """Worth knowing before the move; it may begin."""


@dataclass(frozen=True)
class Problem:
    """A finding with its weight. ``about`` is the object or the node to which a waiver can be narrowed."""

    severity: Severity
    finding: Finding
    about: str = ""


def stops(place: Place, message: str, cure: str, about: str = "") -> Problem:
    """Return what stops the move."""
    return Problem(Severity.STOP, Finding(place, message, cure), about)


def unknown(place: Place, message: str, cure: str, about: str = "") -> Problem:
    """Return what there is no evidence for."""
    return Problem(Severity.UNKNOWN, Finding(place, message, cure), about)


def warns(place: Place, message: str, cure: str, about: str = "") -> Problem:
    """Return what is worth knowing."""
    return Problem(Severity.WARNING, Finding(place, message, cure), about)


@dataclass(frozen=True)
class Report:
    """Everything that was found, the heaviest first, and what was waived."""

    problems: tuple[Problem, ...]
    waived: tuple[Waived, ...]

    def of(self, severity: Severity) -> tuple[Finding, ...]:
        """Return the findings of one weight."""
        return tuple(each.finding for each in self.problems if each.severity is severity)

    @property
    def is_clean(self) -> bool:
        """Whether the first machine may move: nothing stops it, and nothing is unknown."""
        return all(each.severity is Severity.WARNING for each in self.problems)


def judged(
    problems: Iterable[Problem], waivers: Mapping[str, str], checks: Iterable[str], kept: Place | None
) -> Report:
    """Take out what is waived: ``check``, or ``check@object``. A waiver that waives nothing stops the move.

    Where waivers are ``kept`` in a file it is a warning: what they are for may have been cured since.
    """
    left, waived, idle = [], [], dict(waivers)
    for each in problems:
        names = (each.finding.check, f"{each.finding.check}@{each.about}")
        named = [name for name in names if name in waivers]
        for name in named:
            idle.pop(name, None)
        if named:
            waived.append(Waived(each.finding, waivers[named[-1]]))
        else:
            left.append(each)
    for name in idle:
        is_known = name.partition("@")[0] in checks
        cure = f"leave it out{'' if is_known else near(name, checks)}"
        message = f"{show(name)} waives nothing"
        left.append(warns(kept, message, cure) if kept else stops(Place(file="--waive"), message, cure))
    order = list(Severity)
    return Report(tuple(sorted(left, key=lambda each: order.index(each.severity))), tuple(waived))
