"""The local audit log of issued credentials: user, role and lifetime. It contains no secrets."""

import json
import os
from collections.abc import Mapping
from pathlib import Path

from talos_stacks.core.errors import CliError


def log_path() -> Path:
    """Return the path of the log, in the user's state directory and so outside any project."""
    base = os.environ.get("XDG_STATE_HOME") or ""
    state = Path(base) if Path(base).is_absolute() else Path.home() / ".local" / "state"
    return state / "talos-stacks" / "audit.jsonl"


def append_entry(entry: Mapping[str, object]) -> Path:
    """Append an entry and return the log's path. Raises CliError on failure, so that nothing is issued unlogged.

    Each entry is a single write in append mode, so concurrent commands cannot interleave theirs.
    """
    path = log_path()
    line = (json.dumps(entry, ensure_ascii=True) + "\n").encode()
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            path.chmod(0o600)
            written = os.write(descriptor, line)
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
    except OSError as error:
        raise CliError(f"nothing was issued: cannot write the audit log {path}: {error.strerror}") from None
    if written != len(line):
        raise CliError(f"nothing was issued: cannot write the audit log {path}: the entry was truncated")
    return path
