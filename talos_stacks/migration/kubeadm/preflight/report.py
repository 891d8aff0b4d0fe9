"""The preflight report, its findings and their waivers."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from talos_stacks.findings import Finding, Location, Severity, did_you_mean, show
from talos_stacks.migration.kubeadm.conversion_report import Waived

INPUT = Location(file="input")
"""The location of findings about missing input."""


def blocker(location: Location, message: str, hint: str, about: str = "") -> Finding:
    """Return a finding that blocks the migration."""
    return Finding(location, message, hint, severity=Severity.ERROR, subject=about)


def unknown(location: Location, message: str, hint: str, about: str = "") -> Finding:
    """Return a finding that needs more evidence."""
    return Finding(location, message, hint, severity=Severity.UNKNOWN, subject=about)


def warning(location: Location, message: str, hint: str, about: str = "") -> Finding:
    return Finding(location, message, hint, severity=Severity.WARNING, subject=about)


@dataclass(frozen=True)
class Report:
    """The findings, most severe first, and the waived findings."""

    findings: tuple[Finding, ...]
    waived: tuple[Waived, ...]

    def with_severity(self, severity: Severity) -> tuple[Finding, ...]:
        return tuple(finding for finding in self.findings if finding.severity is severity)

    @property
    def is_clean(self) -> bool:
        """Whether the migration may start, because there are only warnings."""
        return all(finding.severity is Severity.WARNING for finding in self.findings)


def apply_waivers(
    findings: Iterable[Finding], waivers: Mapping[str, str], checks: Iterable[str], waivers_location: Location | None
) -> Report:
    """Apply waivers, named ``check`` or ``check@object``. A waiver that matches nothing blocks the migration.

    If the waivers come from a file (``waivers_location``), an unused one is only a warning, because its problem may be
    fixed.
    """
    remaining, waived, unused = [], [], dict(waivers)
    for finding in findings:
        names = (finding.check, f"{finding.check}@{finding.subject}")
        matching = [name for name in names if name in waivers]
        for name in matching:
            unused.pop(name, None)
        if matching:
            waived.append(Waived(finding, waivers[matching[-1]]))
        else:
            remaining.append(finding)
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
    return Report(tuple(sorted(remaining, key=lambda finding: order.index(finding.severity))), tuple(waived))
