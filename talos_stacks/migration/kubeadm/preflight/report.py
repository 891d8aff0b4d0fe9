"""The preflight report: problems, their severity, and waivers."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from talos_stacks.findings import Finding, Location, did_you_mean, show
from talos_stacks.migration.kubeadm.conversion_report import Waived

INPUT = Location(file="input")
"""The location of findings about missing input."""


class Severity(StrEnum):
    """The severity of a problem."""

    STOP = "stop"
    """Blocks the migration."""
    UNKNOWN = "unknown"
    """Cannot be decided without more evidence, and also blocks the migration."""
    WARNING = "warning"
    """Does not block the migration."""


@dataclass(frozen=True)
class Problem:
    """A finding and its severity. ``subject`` names the object or node that a waiver can be limited to."""

    severity: Severity
    finding: Finding
    subject: str = ""


def blocker(location: Location, message: str, hint: str, about: str = "") -> Problem:
    """Return a problem that blocks the migration."""
    return Problem(Severity.STOP, Finding(location, message, hint), about)


def unknown(location: Location, message: str, hint: str, about: str = "") -> Problem:
    """Return a problem that needs more evidence."""
    return Problem(Severity.UNKNOWN, Finding(location, message, hint), about)


def warning(location: Location, message: str, hint: str, about: str = "") -> Problem:
    """Return a warning."""
    return Problem(Severity.WARNING, Finding(location, message, hint), about)


@dataclass(frozen=True)
class Report:
    """The problems, most severe first, and the waived findings."""

    problems: tuple[Problem, ...]
    waived: tuple[Waived, ...]

    def with_severity(self, severity: Severity) -> tuple[Finding, ...]:
        """Return the findings of one severity."""
        return tuple(problem.finding for problem in self.problems if problem.severity is severity)

    @property
    def is_clean(self) -> bool:
        """Whether the migration may start, because there are only warnings."""
        return all(problem.severity is Severity.WARNING for problem in self.problems)


def apply_waivers(
    problems: Iterable[Problem], waivers: Mapping[str, str], checks: Iterable[str], waivers_location: Location | None
) -> Report:
    """Apply waivers, named ``check`` or ``check@object``. A waiver that matches nothing blocks the migration.

    If the waivers come from a file (``waivers_location``), an unused one is only a warning, because its problem may be
    fixed.
    """
    remaining, waived, unused = [], [], dict(waivers)
    for problem in problems:
        names = (problem.finding.check, f"{problem.finding.check}@{problem.subject}")
        matching = [name for name in names if name in waivers]
        for name in matching:
            unused.pop(name, None)
        if matching:
            waived.append(Waived(problem.finding, waivers[matching[-1]]))
        else:
            remaining.append(problem)
    for name in unused:
        is_known = name.partition("@")[0] in checks
        hint = f"remove it{'' if is_known else did_you_mean(name, checks)}"
        message = f"{show(name)} matches no finding"
        remaining.append(
            warning(waivers_location, message, f"{hint}, unless this is a rehearsal on another cluster")
            if waivers_location
            else blocker(Location(file="--waive"), message, hint)
        )
    order = list(Severity)
    return Report(tuple(sorted(remaining, key=lambda problem: order.index(problem.severity))), tuple(waived))
