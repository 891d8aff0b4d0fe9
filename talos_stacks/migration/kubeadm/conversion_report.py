"""What became of each setting of a cluster: carried over, changed, refused or waived, and what is written for it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Place, near, show
from talos_stacks.migration.yaml_writer import Noted

OVERLAP = "controlplane/70-{}-overlap"
"""What goes when the last kubeadm control plane is gone."""
ADMISSION = "controlplane/70-{}-admission"
"""What must be gone before CONTROL_PLANES has its own word on it."""
CONTROL_PLANES = "controlplane/71-{}-kubeadm"
NODES = "all/71-{}-kubeadm"
_ANYWHERE = Place(file="--waive")


def of_node(node: str) -> str:
    """Return the patch of one node."""
    return f"node/{node}/71-{{}}-kubeadm"


@dataclass(frozen=True)
class Line:
    """A setting of the cluster, and in ``says`` where it is now, or what is otherwise and why."""

    place: Place
    value: str
    says: str

    def __str__(self) -> str:
        """One line, with the place first."""
        return f"{self.place}{f' = {self.value}' if self.value else ''}: {self.says}"


@dataclass(frozen=True)
class Waived:
    """What is left out on purpose."""

    finding: Finding
    reason: str

    def __str__(self) -> str:
        """One line, with the reason last."""
        return f"{replace(self.finding, cure='waived')}: {self.reason}"


class Transcript:
    """Collects the lists, the topology (``stack``) and the patches by their names, in which ``{}`` is the cluster's."""

    def __init__(self, waivers: Mapping[str, str]) -> None:
        """Begin; ``waivers`` are reasons by what may be left out."""
        self.carried: list[Line] = []
        self.changed: list[Line] = []
        self.refused: list[Finding] = []
        self.waived: list[Waived] = []
        self.stack: dict[str, Any] = {}
        self.patches: dict[str, dict[str, Any]] = {}
        self._waivers = waivers

    def carry(self, place: Place, value: object, to: str) -> None:
        """Note that a setting is the same, at another place."""
        self.carried.append(Line(place, _shown(value), to))

    def change(self, place: Place, value: object, why: str) -> None:
        """Note that something will be otherwise."""
        self.changed.append(Line(place, _shown(value), why))

    def refuse(self, place: Place, value: object, message: str, cure: str, name: str = "") -> None:
        """Refuse what cannot be carried, unless it is waived; without a ``name`` it cannot be."""
        shown = show(value)
        finding = Finding(place, f"{shown} {message}" if shown else message, cure, value=shown, check=name)
        if name in self._waivers:
            self.waived.append(Waived(finding, self._waivers[name]))
        else:
            self.refused.append(finding)

    def patch(self, file: str, path: tuple[str, ...], value: object, *notes: str) -> None:
        """Set a value of the machine configuration in a patch, below comments that say why."""
        at = self.patches.setdefault(file, {})
        for key in path[:-1]:
            inner = at.setdefault(key, {})
            at = inner.value if isinstance(inner, Noted) else inner
        at[path[-1]] = Noted(value, notes) if notes else value

    def refuse_idle_waivers(self) -> None:
        """Refuse each waiver of something that is not refused."""
        names = {each.finding.check for each in self.waived}
        open_ = [finding.check for finding in self.refused if finding.check]
        for name in self._waivers:
            if name not in names:
                cure = f"leave it out{near(name, open_)}"
                self.refuse(_ANYWHERE, NOTHING, f"{show(name)} waives nothing", cure)


def _shown(value: object) -> str:
    return "" if value == "" else show(value)
