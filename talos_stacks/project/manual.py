"""Keep a copy of the manual in a project's docs/, where messages cite it, and keep that copy out of Git.

Each clone has its own copy, which can be older than the project's lock file. So the copy has its own record of digests.
"""

import json
import os
import re
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.core.files import replace_file
from talos_stacks.findings import FindingsError
from talos_stacks.project import DATA, LOCK_FILE
from talos_stacks.project.lock import digest, file_history, is_linked, read_file, read_lock
from talos_stacks.project.release import installed_release

_IGNORE_FILE = "docs/.gitignore"
_RECORD = "docs/.manual-record"
_SUFFIXES = (".md", ".png", ".svg", ".jpg", ".jpeg", ".gif", ".webp")
_FIRST_LINE = "# The manual of talos-stacks, which writes these rules. Put yours above them."
_LAST_LINE = "# End of the manual"
_RULES = re.compile(rf"{_FIRST_LINE}.*?{_LAST_LINE}\s*".encode(), re.DOTALL)


@dataclass(frozen=True)
class ManualChanges:
    """What makes a project's copy the manual of the installed release."""

    files: dict[str, bytes | None]
    """The new content of each file, or None to delete it. In this order, Git never sees a page."""
    kept: dict[str, bytes]
    """The release's version of each page that the user has changed."""


def is_page(name: str) -> bool:
    """Return whether a path in a project can be a page or an image of the manual."""
    return name.startswith("docs/") and name.endswith(_SUFFIXES) and ".." not in name.split("/")


def shipped_pages() -> dict[str, bytes]:
    """Return the pages and images of the installed release by their path in a project."""
    names = (path.relative_to(DATA).as_posix() for path in sorted((DATA / "docs").rglob("*")))
    pages = (name for name in names if is_page(name) and not name.startswith("docs/examples/"))
    return {name: (DATA / name).read_bytes() for name in pages}


def plan_manual(project: Path, locked: Mapping[str, str], *, is_update: bool) -> ManualChanges:
    """Plan the renewal of the copy. ``locked`` has the digests of the project's lock file.

    Only an update replaces a page that has such a digest, because projects of earlier releases have committed it.
    """
    if is_linked(project, _IGNORE_FILE) or is_linked(project, _RECORD):
        return ManualChanges({}, {})
    shipped = shipped_pages()
    _, recorded = _read_record(project)
    removed: dict[str, bytes | None] = {}
    pages: dict[str, bytes] = {}
    kept = {}
    for name in sorted({*shipped, *recorded, *locked, *file_history().files}):
        if not is_page(name) or is_linked(project, name):
            continue
        old = read_file(project, name)
        new = shipped.get(name)
        if old is not None and (new is None or digest(old) != digest(new)):
            may_be_committed = digest(old) == locked.get(name) or file_history().has(name, old)
            if may_be_committed and not is_update:
                new = old
            elif not may_be_committed and digest(old) != recorded.get(name):
                if new is not None:
                    kept[name] = new
                continue
        if new is None:
            removed[name] = None
        else:
            pages[name] = new
    record = {"release": installed_release(), "pages": {name: digest(page) for name, page in pages.items()}}
    wanted = {**removed, _IGNORE_FILE: _ignore_file(project, pages), **pages, _RECORD: json.dumps(record).encode()}
    return ManualChanges({name: new for name, new in wanted.items() if _differs(read_file(project, name), new)}, kept)


def restore_manual(project: Path) -> None:
    """Write the pages that a clone lacks, and renew those that are older than the project. Changes no committed file.

    A failure, as in a read-only folder, must not stop a command. `talos-stacks update` reports it.
    """
    with suppress(OSError, FindingsError):
        if _is_current(project):
            return
        lock = read_lock(project)
        if lock is None or not any(map(is_page, lock.files)):
            return
        changes = plan_manual(project, lock.files, is_update=False).files
        if _IGNORE_FILE in changes and _own_rules(project):
            sys.stderr.write("warning: docs/.gitignore lacks the manual; run `talos-stacks update`\n")
            return
        for name, content in changes.items():
            _write(project, name, content)
        os.utime(project / _RECORD, follow_symlinks=False)


def _is_current(project: Path) -> bool:
    """Return whether this release has written the copy, and no file has changed since. This reads no page."""
    release, pages = _read_record(project)
    if not release or release != installed_release():
        return False
    try:
        written = (project / _RECORD).stat().st_mtime_ns
        return all((project / name).stat().st_mtime_ns <= written for name in (LOCK_FILE, _IGNORE_FILE, *pages))
    except FileNotFoundError:
        return False


def _read_record(project: Path) -> tuple[str, dict[str, str]]:
    """Return the release that wrote the copy, and the digest of each page."""
    try:
        record = json.loads(limits.read_text(project / _RECORD))
        return record["release"], {**record["pages"]}
    except (OSError, ValueError, LookupError, TypeError, RecursionError):
        return "", {}


def _own_rules(project: Path) -> bytes:
    return _RULES.sub(b"", read_file(project, _IGNORE_FILE) or b"").rstrip(b"\r\n")


def _ignore_file(project: Path, pages: Iterable[str]) -> bytes:
    """Name each page, so that the user's pages beside them can be committed. So can a file with the user's rules."""
    own = _own_rules(project)
    names = [f"{_RECORD}*", *pages] if own else [_IGNORE_FILE, f"{_RECORD}*", *pages]
    rules = "\n".join([_FIRST_LINE, *(name.removeprefix("docs") for name in names), _LAST_LINE, ""]).encode()
    return own + b"\n" + rules if own else rules


def _differs(old: bytes | None, new: bytes | None) -> bool:
    if old is None or new is None:
        return old is not new
    return old != new and digest(old) != digest(new)


def _write(project: Path, name: str, content: bytes | None) -> None:
    """Replace a file atomically, because another command would take half a page for the user's version."""
    if content is None:
        (project / name).unlink(missing_ok=True)
    else:
        replace_file(project / name, content, sync=False)


if __name__ == "__main__":
    restore_manual(Path.cwd())
