"""Choose where the rotation starts on a machine without a record."""

import os
import re
import subprocess
from pathlib import Path


def starting_point(checkout: Path) -> int:
    """Return the hash of the commit that the change is based on, or 0 if that is unknown.

    The submitted commit is never used: amending it would select another shard, and so escape a failure.
    """
    head = _git(checkout, "rev-parse", "HEAD")
    merge_bases = (_git(checkout, "merge-base", "HEAD", branch) for branch in ("origin/main", "main"))
    for commit in (os.environ.get("BASE_COMMIT", ""), *merge_bases):
        if commit != head and re.fullmatch("[0-9a-f]+", commit):
            return int(commit, 16)
    return 0


def _git(checkout: Path, *arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=checkout, capture_output=True, text=True).stdout.strip()
