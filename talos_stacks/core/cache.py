"""The user's folder for files that talos-stacks can download again."""

import os
from pathlib import Path


def user_cache() -> Path:
    """Return the folder, which need not exist."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "talos-stacks"
