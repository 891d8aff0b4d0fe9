"""Record which files a lab's cluster was deployed from, so that a rehearsal knows what it starts from."""

import json
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from talos_stacks.simulator import journal
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.run import Run

_CHANGES = frozenset(
    {
        JournalEvent.CONFIGURATION,
        JournalEvent.INSTALL,
        JournalEvent.DELETED,
        JournalEvent.WIPED,
        JournalEvent.ETCD_LEFT,
        JournalEvent.ETCD_RESTORED,
    }
)
"""The journal events after which a cluster is no longer as it was deployed."""


def update_files(run: Run) -> list[Path]:
    """Return Pulumi's record of each finished update of the lab's stack, newest first."""
    return sorted((run.folder / "state/.pulumi/history").glob(f"*/{run.stack}/*.history.json"), reverse=True)


def is_deployed(run: Run) -> bool:
    """Return whether an update of the lab's stack has succeeded, whoever ran it, and no destroy has since."""
    for update in (json.loads(file.read_text()) for file in update_files(run)):
        if update["result"] == "succeeded" and update["kind"] in ("update", "destroy"):
            return bool(update["kind"] == "update")
    return False


def has_changes(entries: list[journal.Entry]) -> bool:
    """Return whether journal entries show a change to a machine."""
    return any(entry["event"] in _CHANGES for entry in entries)


@dataclass(frozen=True)
class Deployment:
    """The last deployment by a rehearsal. Files are identified by their digest."""

    files: str = ""
    """The files of the cluster before ``start``, or "" if they are unknown."""
    start: int = 0
    """The sequence number of the first journal entry after that."""
    attempt: str = ""
    """The files of an update that has begun at ``start`` and has not succeeded."""

    @classmethod
    def read(cls, run: Run) -> "Deployment":
        """Return the record of a lab."""
        return cls(**run.settings().get("deployment", {}))

    def save(self, run: Run) -> None:
        """Store the record in the lab's run.json."""
        run.save(deployment=asdict(self))

    def begin(self, files: str, entries: list[journal.Entry]) -> "Deployment":
        """Return the record for an update to ``files``. A resumed update keeps the origin of its first attempt."""
        if not has_changes(entries[self.start :]):
            return replace(self, start=len(entries), attempt=files)
        return self if self.attempt == files else Deployment(start=len(entries), attempt=files)
