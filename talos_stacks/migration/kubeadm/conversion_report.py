"""Collect the result of a conversion: each setting's outcome, the stack file and the patches."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, override

from talos_stacks.core.secrets.formats import assigns_secret, has_credential
from talos_stacks.core.trees import walk
from talos_stacks.findings import NOTHING, Finding, Location, did_you_mean, show
from talos_stacks.migration.yaml_writer import Commented

OVERLAP = "controlplane/70-{}-overlap"
"""The patch to remove after the last kubeadm control plane is gone."""
ADMISSION = "controlplane/70-{}-admission"
"""The patch that removes Talos's PodSecurity policy before CONTROL_PLANES adds the cluster's own."""
CONTROL_PLANES = "controlplane/71-{}-kubeadm"
ENCRYPTION = "controlplane/72-{}-encryption"
POD_DEFAULTS = "all/70-{}-pod-defaults"
"""The patch that turns off the defaults of Talos that existing pods may not tolerate."""
NODES = "all/71-{}-kubeadm"
_SECRET_SETTINGS = frozenset(("keyData", "staticPodURLHeader"))
"""The key of a scheduler's extender, and the HTTP headers with which a kubelet downloads static pods."""
_WAIVE_FLAG = Location(file="--waive")


def node_patch(node: str) -> str:
    return f"node/{node}/71-{{}}-kubeadm"


@dataclass(frozen=True)
class ReportLine:
    """A line of the report. ``description`` is the setting's new location, or an explanation of how it changes."""

    location: Location
    value: str
    description: str

    @override
    def __str__(self) -> str:
        return f"{self.location}{f' = {self.value}' if self.value else ''}: {self.description}"


@dataclass(frozen=True)
class Waived:
    """A finding that the user waived, and the reason."""

    finding: Finding
    reason: str

    @override
    def __str__(self) -> str:
        return f"{replace(self.finding, hint='waived')}: {self.reason}"


class ConversionBuilder:
    """Collects the report, the topology (``stack``) and the patches.

    In a patch name, ``{}`` stands for the cluster name. ``waivers`` maps the name of a finding to the reason.
    """

    def __init__(self, waivers: Mapping[str, str]) -> None:
        self.carried: list[ReportLine] = []
        self.changed: list[ReportLine] = []
        self.unsupported: list[Finding] = []
        self.waived: list[Waived] = []
        self.stack: dict[str, Any] = {}
        self.patches: dict[str, dict[str, Any]] = {}
        self._waivers = waivers

    def carry(self, location: Location, value: object, to: str) -> None:
        """Record that a setting keeps its value at the location ``to``."""
        self.carried.append(ReportLine(location, _format_value(value), to))

    def change(self, location: Location, value: object, why: str) -> None:
        """Record that a setting behaves differently on Talos."""
        self.changed.append(ReportLine(location, _format_value(value), why))

    def reject(self, location: Location, value: object, message: str, hint: str, name: str = "") -> None:
        """Record an unsupported setting, unless ``name`` is waived. A finding without a name cannot be waived."""
        shown = show(value)
        finding = Finding(location, f"{shown} {message}" if shown else message, hint, value=shown, check=name)
        if name in self._waivers:
            self.waived.append(Waived(finding, self._waivers[name]))
        else:
            self.unsupported.append(finding)

    def reject_secret(self, location: Location, subject: str, name: str) -> None:
        """Record a setting that may hold a secret. A conversion has no stack in which it could encrypt one."""
        message = "appears to contain a secret, which must not be written to a file"
        hint = 'set it with {{ secret("...") | flow }} in your own patch, then waive this'
        self.reject(location, subject, message, hint, name)

    def patch(self, file: str, path: tuple[str, ...], value: object, *notes: str) -> bool:
        """Set a machine config value in a patch, with ``notes`` as a comment above it. Return False for a secret."""
        if holds_secret(path[-1], value):
            self.reject_secret(Location(path=path), path[-1], ".".join(path[1:]))
            return False
        parent = self.patches.setdefault(file, {})
        for key in path[:-1]:
            inner = parent.setdefault(key, {})
            parent = inner.value if isinstance(inner, Commented) else inner
        parent[path[-1]] = Commented(value, notes) if notes else value
        return True

    def copy(
        self,
        location: Location,
        shown: object,
        file: str,
        path: tuple[str, ...],
        value: object,
        *notes: str,
        remark: str = "",
    ) -> None:
        """Set a value in a patch, and record that the setting is carried over, unless it was rejected as a secret."""
        if self.patch(file, path, value, *notes):
            self.carry(location, shown, ".".join(path) + (remark and f", {remark}"))

    def reject_unused_waivers(self) -> None:
        used = {waived.finding.check for waived in self.waived}
        waivable = [finding.check for finding in self.unsupported if finding.check]
        for name in self._waivers:
            if name not in used:
                hint = f"remove it{did_you_mean(name, waivable)}"
                self.reject(_WAIVE_FLAG, NOTHING, f"{show(name)} matches no finding", hint)


def holds_secret(name: str, value: object) -> bool:
    """Return whether a flag or a setting of a Kubernetes component has a secret at any depth."""
    for path, text in walk({name: value}):
        if isinstance(text, str) and text:
            key = next(key for key in reversed(path) if isinstance(key, str))
            is_named = assigns_secret(f"{key}={text}") or not _SECRET_SETTINGS.isdisjoint(path)
            if is_named or has_credential(text):
                return True
    return False


def _format_value(value: object) -> str:
    return "" if value == "" else show(value)
