"""Read from a stack's update history whether its last update succeeded, and since when it runs its latest change."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import Any, Self

from talos_stacks.cli.deployed import backend
from talos_stacks.project import StackRef

_ENTRIES = 20
_CHANGING_OPS = ("create", "update", "replace", "delete")
_SUCCEEDED = "succeeded"


@dataclass(frozen=True)
class History:
    """The outcome of a stack's recent updates."""

    is_finished: bool = True
    """Whether the last update succeeded."""
    changed_at: float = 0.0
    """The Unix time at which the latest change was complete. If the entries do not reach back to it, a later time."""

    @classmethod
    def read(cls, stack: StackRef) -> Self:
        """Query the backend. Raises CliError."""
        return cls.of(backend.history(stack, _ENTRIES))

    @classmethod
    def of(cls, entries: Sequence[Mapping[str, Any]]) -> Self:
        """Evaluate the output of ``pulumi stack history --json``, which starts with the newest entry."""
        updates = [entry for entry in entries if entry["kind"] == "update"]
        if not updates:
            return cls(changed_at=_end_time(entries[-1])) if entries else cls()
        if updates[0].get("result") != _SUCCEEDED:
            return cls(is_finished=False)
        for update, previous in pairwise(updates):
            changes = update.get("resourceChanges") or {}
            # Pulumi records a change whose health gate fails, so the update that completes it may have no steps.
            if any(changes.get(op) for op in _CHANGING_OPS) or previous.get("result") != _SUCCEEDED:
                return cls(changed_at=_end_time(update))
        return cls(changed_at=_end_time(updates[-1]))


def _end_time(entry: Mapping[str, Any]) -> float:
    return datetime.fromisoformat(entry.get("endTime") or entry["startTime"]).timestamp()
