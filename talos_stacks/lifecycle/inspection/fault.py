"""A difference between what a machine config asks for and what the machine has."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import override

from talos_stacks.machineconfig.checks.waivers import NODE_FAULT
from talos_stacks.topology import Node, Topology


@dataclass(frozen=True)
class Fault:
    """One difference. Two faults are equal if the same request fails, even if Talos's error differs."""

    subject: str
    """What the fault is about, such as ``volume u-local``. A waiver can name it as its value."""
    problem: str = field(compare=False)
    hint: str = field(compare=False)
    request: str = field(default="", repr=False)
    """What the config asks for. It is only compared, and may contain secrets."""
    blocks: bool = True
    """False if the fault is only a warning: the check is inconclusive, or the preview has announced it."""
    is_pending: bool = field(default=False, compare=False)
    """Talos may still be working on it, for example by formatting a large disk."""
    needs_exact_waiver: bool = field(default=False, compare=False)
    """It can destroy data or cut a node off, so only a waiver with both the node and the subject accepts it."""

    @override
    def __str__(self) -> str:
        return f"{self.subject}: {self.problem}; {self.hint}"

    def is_like(self, other: Fault) -> bool:
        """Return whether another node's fault is about the same request. Each node has its own disk for a volume."""
        return self == other or (self.subject == other.subject and self.subject.startswith("volume "))


def without_waived(topology: Topology, node: Node, faults: Iterable[Fault]) -> list[Fault]:
    """Return the distinct faults that the stack file does not waive."""
    waivers = (waiver for waiver in topology.waivers if waiver.check == NODE_FAULT and not waiver.path)
    scopes = {(waiver.node, waiver.value) for waiver in waivers}

    def is_waived(fault: Fault) -> bool:
        if fault.needs_exact_waiver:
            return (node.name, fault.subject) in scopes
        return any(name in (None, node.name) and subject in (None, fault.subject) for name, subject in scopes)

    return [fault for fault in dict.fromkeys(faults) if not is_waived(fault)]
