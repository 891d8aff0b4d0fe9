"""What the checks of all platforms share: their input, common hints, and how `doctor` collects their findings."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.core.console.hints import address_command
from talos_stacks.findings import Finding, Location, Severity, did_you_mean, join_names, plural
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Node

_MALFORMED = (LookupError, TypeError, ValueError, AttributeError)
"""The errors that a response of an unexpected shape causes."""
_MAX_NAMES = 5
_GIB = 2**30


@dataclass(frozen=True)
class Access:
    """A stack's name, its decrypted platform secrets by key, and the resources in its state."""

    stack: str
    secrets: Mapping[str, str] = field(repr=False)
    state: Sequence[Resource] = field(default=(), repr=False)
    cilium: CiliumSettings | None = None
    """The settings of the Cilium in the stack's manifests, which add rules to security groups."""

    def deployed(self, package: str, kind: str) -> dict[str, Mapping[str, Any]]:
        """Return the outputs of a provider's existing resources of one kind, by name."""
        return {name: item.outputs for name, item in StateIndex(self.state).of_package(package).existing(kind).items()}

    def secret_hint(self, key: str) -> str:
        """Return the command that corrects a secret."""
        return address_command(f"talos-stacks pulumi config set --secret {key} --stack {self.stack}")


Checks = Mapping[str, tuple[AsyncIterator[Finding], str]]
"""By name, each check's findings and the message if it has none."""


def problem(message: str, hint: str) -> Finding:
    """Return an error that has no location in the stack file."""
    return Finding(Location(), message, hint)


def notice(message: str, hint: str = "") -> Finding:
    """Return a finding that does not block an update."""
    return Finding(Location(), message, hint, severity=Severity.WARNING)


def unchecked(subjects: str) -> Finding:
    """Return the last result of a platform, which lists what no check covers."""
    return replace(notice(subjects), check="not checked")


def cannot_connect(platform: str, reason: object, hint: str) -> list[Finding]:
    """Return the only result for a platform that is unreachable or rejects the credentials."""
    return [Finding(Location(), f"{reason}; nothing else was checked", hint, check=platform)]


async def run_checks(checks: Checks, api_error: type[Exception]) -> list[Finding]:
    """Run checks concurrently. One that cannot query the API reports why, and does not affect the others."""

    async def run(name: str, check: AsyncIterator[Finding], success: str) -> list[Finding]:
        findings = []
        try:
            async for finding in check:
                findings.append(finding)
        except api_error as error:
            findings.append(notice(f"not checked: {error}"))
        except _MALFORMED as error:
            findings.append(notice(f"not checked: unexpected response ({type(error).__name__})"))
        if not findings:
            findings.append(Finding(Location(), success, "", severity=Severity.PASSED))
        return [replace(finding, check=name) for finding in _merge_locations(findings)]

    finished = await asyncio.gather(*(run(name, *check) for name, check in checks.items()))
    return [finding for findings in finished for finding in findings]


def _merge_locations(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield each finding once, with the stack file keys that it applies to at the start of its message."""
    locations: dict[Finding, list[Location]] = {}
    for finding in findings:
        keys = locations.setdefault(replace(finding, location=Location()), [])
        if finding.location.path and finding.location not in keys:
            keys.append(finding.location)
    for finding, keys in locations.items():
        yield (
            replace(finding, message=f"{join_names([*map(str, keys)], limit=3)}: {finding.message}")
            if keys
            else finding
        )


def choose_from(name: str, known: Iterable[str]) -> str:
    names = sorted(known)
    return f"available: {join_names(names, limit=12) or 'none'}{did_you_mean(name, names)}"


def names_of(nodes: Iterable[Node]) -> str:
    return join_names((node.name for node in nodes), limit=_MAX_NAMES)


def check_machine_size(what: str, nodes: Sequence[Node], cpus: int, memory: int) -> Iterable[Finding]:
    """Compare a flavor or Instance type with the minimum of Talos. ``memory`` is in bytes."""
    minimum = 2 if any(node.is_controlplane for node in nodes) else 1
    if cpus < minimum or memory < minimum * _GIB * 0.95:  # Some clouds sell 2000 MiB as 2 GiB.
        size = f"{plural(cpus, 'vCPU')} and {memory / _GIB:g} GiB"
        message = f"{what} has {size}, and Talos needs {plural(minimum, 'vCPU')} and {minimum} GiB"
        yield notice(message, f"choose a larger one for {names_of(nodes)}")
