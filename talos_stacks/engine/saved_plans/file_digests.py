"""Digest the files that configure a stack."""

import contextlib
import hashlib
import re
from pathlib import Path

_EDITOR_FILE = re.compile(r"\..*\.sw[a-p]|.*~|#.*#")
"""The swap and backup files that an editor rewrites while a patch is open."""


def digest_each_file(folder: Path, stack: str) -> dict[str, str]:
    """Return the digests of a stack's file, its shared files and the patches, by their paths in the project."""
    from talos_stacks.topology.stackfile import settings_files  # slow to import, and rarely needed

    files = [*settings_files(stack, folder), *sorted((folder / "patches").rglob("*"))]
    digests = {}
    for file in files:
        with contextlib.suppress(OSError):  # the program reports an unreadable file, if it needs that file
            if file.is_file() and not _EDITOR_FILE.fullmatch(file.name):
                digests[file.relative_to(folder).as_posix()] = hashlib.sha256(file.read_bytes()).hexdigest()
    return digests
