"""Find the backups that Pulumi keeps next to a state: one per update, and one from before the last write."""

import gzip
import json
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from itertools import islice
from typing import Any

from talos_stacks.clients.object_store import download_options
from talos_stacks.engine.state_store import SCHEMES, list_files, open_store, read_file
from talos_stacks.findings import plural
from talos_stacks.project import PROJECT


@dataclass(frozen=True)
class StateBackup:
    """A readable backup of a stack's state."""

    name: str
    written: datetime
    deployment: dict[str, Any] = field(repr=False)
    """The state, with its secrets encrypted."""

    @property
    def resources(self) -> int:
        """The number of resources in the backup."""
        return len(self.deployment.get("resources") or ())

    def __str__(self) -> str:
        return f"{self.timestamp} with {plural(self.resources, 'resource')}"

    @property
    def timestamp(self) -> str:
        """The time of the backup in UTC, in the format that ``--restore`` takes."""
        return f"{self.written:%Y-%m-%dT%H:%M:%S}Z"


def newest_backups(url: str, stack: str, count: int = 5, *, project: str = PROJECT) -> list[StateBackup]:
    """Return the newest backups that are readable and not empty, newest first.

    ``url`` is as ``pulumi whoami`` prints it. Pulumi Cloud has no such files. Raises BackendUnreadableError.
    """
    if not url.startswith(SCHEMES):
        return []
    with open_store(url, download_options()) as store:
        return list(islice((backup for backup in _read_backups(store, project, stack) if backup.resources), count))


def _read_backups(store: Any, project: str, stack: str) -> Iterator[StateBackup]:
    prefixes = (f".pulumi/backups/{project}/{stack}/", f".pulumi/stacks/{project}/")
    entries = [entry for prefix in prefixes for entry in list_files(store, prefix)]
    backups = [
        entry
        for entry in entries
        if entry["path"].startswith(prefixes[0]) or _is_previous_checkpoint(entry["path"], stack)
    ]
    for entry in sorted(backups, key=lambda entry: entry["last_modified"], reverse=True):
        content = read_file(store, entry["path"])
        try:
            text = gzip.decompress(content) if content.startswith(b"\x1f\x8b") else content
            latest = json.loads(text)["checkpoint"]["latest"]
        except (OSError, EOFError, ValueError, LookupError, TypeError, zlib.error):
            continue
        if latest:
            yield StateBackup(entry["path"], entry["last_modified"], latest)


def _is_previous_checkpoint(path: str, stack: str) -> bool:
    return path.rpartition("/")[2] in (f"{stack}.json.bak", f"{stack}.json.gz.bak")
