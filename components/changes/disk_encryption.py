"""Disks of machines that run, and keys that no longer open them: refused at preview."""

from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.immutable_fields import ReadOnce, changed_bootstrap_fields
from talos_stacks.topology import Node

from ..state.deployed import Applied, Record

_ENCRYPTED = "luks2"
"""What every configuration with an encrypted volume says."""
_MANUAL = "docs/operations.md, Encrypted disks"


@dataclass(frozen=True)
class DiskEncryption:
    """What the stack file makes of each machine against what was applied to it."""

    record: Record
    plan: Plan

    @property
    def refused(self) -> Iterator[Finding]:
        """Talos encrypts a partition when it makes it; one that is there in another form it does not mount."""
        if self.plan.topology.rollout.apply_mode == "staged":  # whoever stages it wipes the volume before the reboot
            return
        for node in self.plan.topology.nodes:
            old = self.record.nodes.get(node.name)
            if old and (places := [field.path for field in self._changes(old, node) if field.locks_out]):
                yield Finding.at(
                    (*self.plan.topology.place_of(node), "diskEncryption"),
                    NOTHING,
                    f"is not as the disks of {node.name} were made ({', '.join(places)}): after its next boot it could"
                    " not open them",
                    "put back what it was, or keep one of the old keys for a run; to have them made anew, retire the"
                    f" node and add it again ({_MANUAL})",
                )

    def _changes(self, old: Applied, node: Node) -> tuple[ReadOnce, ...]:
        patches = self.plan.patches[node.name]
        if _ENCRYPTED not in old.text and not any(_ENCRYPTED in patch.text for patch in patches):
            return ()
        final = made(self.plan.topology, node, patches)
        return changed_bootstrap_fields(old.text, final.text) if isinstance(final, Final) else ()
