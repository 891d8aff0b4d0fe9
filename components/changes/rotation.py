"""What an edit of `secrets.rotations` makes of the secrets that machines have: refused, or said, at preview."""

from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.machineconfig import Plan

from ..state.deployed import Record

_CA = "all accept the new one, then all have it, then the old one goes"
_STEPS = {
    "token": "it is made in Kubernetes, then all have it, and their kubelets restart, then the old one is deleted"
}
_ENDS = {
    "talos": "talosconfigs of before are refused then: take the output again, and `talos-stacks access`",
    "kubernetes": "kubeconfigs of before are refused then: take the output again; pods that read the old CA when they"
    " started need a restart (docs/operations.md, Rotating a CA)",
    "token": "no machine joins with the old one any more: configurations that were made elsewhere need the new one",
}
"""What is left to a person."""


@dataclass(frozen=True)
class Rotations:
    """The stack file of now against what was rotated before."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> list[Finding]:
        """What cannot be rotated so, whether the cluster lives or not."""
        return [finding for kind in KINDS if (finding := self._refused(kind))]

    @property
    def notes(self) -> Iterator[str]:
        """What happens to the machines, also where an earlier run began with it."""
        for kind in KINDS:
            if self._wanted(kind) > self.record.rotated.get(kind, 0):
                yield (
                    f"the {KINDS[kind]} is rotated on {len(self.record.nodes)} machines, before anything else:"
                    f" {_STEPS.get(kind, _CA)}. Nothing reboots, and the configurations on record follow. {_ENDS[kind]}"
                )

    def _wanted(self, kind: str) -> int:
        return int(getattr(self.plan.topology.secrets.rotations, kind))

    def _refused(self, kind: str) -> Finding | None:
        wanted, had = self._wanted(kind), self.record.rotations.get(kind, 0)
        place, authority = ("secrets", "rotations", kind), f"the {KINDS[kind]} of this cluster"
        if wanted < had:
            message = f"is less often than {authority} was rotated ({had}), and no rotation is turned back"
            return Finding.at(place, wanted or NOTHING, message, f"write {had}; {had + 1} rotates it once more")
        if wanted > had and self.record.nodes and not self.record.lives:
            message = "cannot be done yet: machines are configured, and their cluster is not up"
            return Finding.at(place, wanted, message, f"write {had}, run `up`, then rotate")
        if wanted > had + 1 and self.record.lives:
            message = f"is more than one rotation: {authority} was rotated {had} times"
            return Finding.at(place, wanted, message, f"write {had + 1}")
        return None
