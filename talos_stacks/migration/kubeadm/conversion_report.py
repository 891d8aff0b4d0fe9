"""Collect the result of a conversion: each setting's outcome, the stack file and the patches."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Place, near, show
from talos_stacks.migration.yaml_writer import Noted

OVERLAP = "controlplane/70-{}-overlap"
"""The patch to remove after the last kubeadm control plane is gone."""
ADMISSION = "controlplane/70-{}-admission"
"""The patch that removes Talos's PodSecurity policy before CONTROL_PLANES adds the cluster's own."""
CONTROL_PLANES = "controlplane/71-{}-kubeadm"
NODES = "all/71-{}-kubeadm"
_WAIVE_FLAG = Place(file="--waive")


def of_node(node: str) -> str:
    """Return the name of a node's patch."""
    return f"node/{node}/71-{{}}-kubeadm"


@dataclass(frozen=True)
class Line:
    """A line of the report. ``says`` is the setting's new location, or an explanation of how it changes."""

    place: Place
    value: str
    says: str

    def __str__(self) -> str:
        """Return one line that starts with the location."""
        return f"{self.place}{f' = {self.value}' if self.value else ''}: {self.says}"


@dataclass(frozen=True)
class Waived:
    """A finding that the user waived, and the reason."""

    finding: Finding
    reason: str

    def __str__(self) -> str:
        """Return one line that ends with the reason."""
        return f"{replace(self.finding, cure='waived')}: {self.reason}"


class Transcript:
    """Collects the report, the topology (``stack``) and the patches.

    In a patch name, ``{}`` stands for the cluster name. ``waivers`` maps the name of a finding to the reason.
    """

    def __init__(self, waivers: Mapping[str, str]) -> None:
        self.carried: list[Line] = []
        self.changed: list[Line] = []
        self.refused: list[Finding] = []
        self.waived: list[Waived] = []
        self.stack: dict[str, Any] = {}
        self.patches: dict[str, dict[str, Any]] = {}
        self._waivers = waivers

    def carry(self, location: Place, value: object, to: str) -> None:
        """Record that a setting keeps its value at the location ``to``."""
        self.carried.append(Line(location, _format_value(value), to))

    def change(self, location: Place, value: object, why: str) -> None:
        """Record that a setting behaves differently on Talos."""
        self.changed.append(Line(location, _format_value(value), why))

    def refuse(self, location: Place, value: object, message: str, cure: str, name: str = "") -> None:
        """Record an unsupported setting, unless ``name`` is waived. A finding without a name cannot be waived."""
        shown = show(value)
        finding = Finding(location, f"{shown} {message}" if shown else message, cure, value=shown, check=name)
        if name in self._waivers:
            self.waived.append(Waived(finding, self._waivers[name]))
        else:
            self.refused.append(finding)

    def patch(self, file: str, path: tuple[str, ...], value: object, *notes: str) -> None:
        """Set a machine config value in a patch, with ``notes`` as a comment above it."""
        parent = self.patches.setdefault(file, {})
        for key in path[:-1]:
            inner = parent.setdefault(key, {})
            parent = inner.value if isinstance(inner, Noted) else inner
        parent[path[-1]] = Noted(value, notes) if notes else value

    def refuse_idle_waivers(self) -> None:
        """Reject each waiver that matches no finding."""
        used = {waived.finding.check for waived in self.waived}
        waivable = [finding.check for finding in self.refused if finding.check]
        for name in self._waivers:
            if name not in used:
                cure = f"remove it{near(name, waivable)}"
                self.refuse(_WAIVE_FLAG, NOTHING, f"{show(name)} matches no finding", cure)


def _format_value(value: object) -> str:
    return "" if value == "" else show(value)
