"""Inspect a file backend for what an interrupted update left behind.

Pulumi replaces a state file atomically, but writes the ``.attrs`` file next to it in place, just before. If Pulumi is
killed at that moment, the file stays empty, and every later command fails with "failed to load checkpoint: EOF"
although the state is intact. The attributes are optional, so an unreadable ``.attrs`` file can be removed.
"""

import json
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from talos_stacks.engine.processes import current_user
from talos_stacks.project import PROJECT

SCHEME = "file://"


def backend_folder(url: str, start: Path | None = None) -> Path:
    """Resolve a ``file://`` URL like a Pulumi that runs in ``start``. ``pulumi login --local`` is ``file://~``."""
    path = url.removeprefix(SCHEME).partition("?")[0]
    folder = current_user().home / path[2:] if path.startswith("~") else (start or Path()) / path
    return Path(os.path.normpath(folder.absolute()))


def lock_folder(project: str, stack: str) -> str:
    """Return the folder of a stack's lock files within a directory or bucket backend."""
    return f".pulumi/locks/organization/{project}/{stack}/"


class StateFiles:
    """The files of one stack in a file backend."""

    def __init__(self, url: str, stack: str, project: str = PROJECT) -> None:
        """``url`` is the backend's URL, as ``pulumi whoami`` prints it."""
        self._root = backend_folder(url)
        self._stack, self._project = stack, project

    def partial_files(self) -> list[Path]:
        """Return unreadable ``.attrs`` files, and temporary state files that were never renamed."""
        folder = self._root / ".pulumi/stacks" / self._project
        attributes = [path for path in sorted(folder.glob(f"{self._stack}.json*.attrs")) if not _is_json(path)]
        return attributes + sorted(folder.glob(f"{self._stack}.json*.tmp"))

    def pending_operations(self) -> list[dict[str, Any]]:
        """Return the pending operations, or none if the state cannot be read."""
        path = self._root / ".pulumi/stacks" / self._project / f"{self._stack}.json"
        try:
            state = json.loads(path.read_text(encoding="utf-8"))
        except OSError, ValueError:
            return []
        return (state["checkpoint"].get("latest") or {}).get("pending_operations") or []

    def locks(self) -> Iterator[bytes]:
        for path in sorted((self._root / lock_folder(self._project, self._stack)).glob("*.json")):
            with suppress(FileNotFoundError):  # its update has just ended
                yield path.read_bytes()


def _is_json(path: Path) -> bool:
    try:
        json.loads(path.read_text(encoding="utf-8"))
    except ValueError:
        return False
    return True


def can_read_locks(url: str) -> bool:
    has_s3_key = bool(os.environ.get("AWS_ACCESS_KEY_ID")) and "profile=" not in url
    return url.startswith(SCHEME) or (url.startswith("s3://") and has_s3_key)
