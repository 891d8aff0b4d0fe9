"""Carry a release's changes of a workflow over to the user's copy in .github/workflows."""

import re
import subprocess
import tempfile
from pathlib import Path

_RUNNER_CONFLICT = re.compile(rb"^<{7} copy\n( *runs-on:.*\n(?: .*\n)*)={7}\n *runs-on:.*\n>{7} new\n", re.M)


def merge_workflow(*, copy: bytes, old: bytes, new: bytes) -> bytes | None:
    """Return the copy with the changes from ``old`` to ``new``, or None if Git cannot merge them.

    The user's choice of a runner stays.
    """
    versions = {"copy": copy, "old": old, "new": new}
    with tempfile.TemporaryDirectory() as folder:
        for name, content in versions.items():
            Path(folder, name).write_bytes(content.replace(b"\r\n", b"\n"))
        command = ["git", "merge-file", "--stdout", "--no-diff3", *versions]
        try:
            result = subprocess.run(command, cwd=folder, capture_output=True, check=False)
        except OSError:
            return None
    merged, resolved = _RUNNER_CONFLICT.subn(rb"\1", result.stdout)
    if result.returncode != resolved:  # Git exits with the number of conflicts
        return None
    return merged.replace(b"\n", b"\r\n") if b"\r\n" in copy else merged
