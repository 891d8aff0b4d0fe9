"""The files in a project's docs/ that Git ignores: the schema, and an earlier release's copy of the manual."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.core.files import replace_file
from talos_stacks.findings import FindingsError
from talos_stacks.project import DATA, SCHEMA_FILE
from talos_stacks.project.lock import digest, is_linked, read_file, read_lock
from talos_stacks.project.release import installed_release

_IGNORE_FILE = "docs/.gitignore"
_RECORD = "docs/.manual-record"
"""Has the digests of a clone's copy of the manual, which can be older than the project's lock file."""
_RULES = re.compile(rb"# The manual of talos-stacks.*?# End of the manual\s*", re.DOTALL)


def plan_ignored_files(project: Path) -> dict[str, bytes | None]:
    """Return the new content of each file that must change, or None to delete it. A changed page is kept."""
    wanted: dict[str, bytes | None] = {SCHEMA_FILE: (DATA / SCHEMA_FILE).read_bytes()}
    if (project / _RECORD).exists():
        for name, recorded in _recorded_pages(project).items():
            is_page = name.startswith("docs/") and ".." not in name.split("/")
            if is_page and digest(read_file(project, name) or b"") == recorded:
                wanted[name] = None
        wanted[_IGNORE_FILE] = _RULES.sub(b"", read_file(project, _IGNORE_FILE) or b"") or None
        wanted[_RECORD] = None
    return {
        name: new for name, new in wanted.items() if not is_linked(project, name) and read_file(project, name) != new
    }


def restore_ignored_files(project: Path) -> None:
    """Bring the ignored files of a clone to the project's release, if that is the running one.

    A failure, as in a read-only folder, must not stop a command. `talos-stacks update` reports it.
    """
    with suppress(OSError, FindingsError):
        lock = read_lock(project)
        # A lock file that names the schema is from a release whose files in docs/ may be committed.
        if lock is None or lock.version != installed_release() or SCHEMA_FILE in lock.files:
            return
        for name, content in plan_ignored_files(project).items():
            if content is None:
                (project / name).unlink(missing_ok=True)
            else:
                replace_file(project / name, content, sync=False)


def _recorded_pages(project: Path) -> Mapping[str, str]:
    try:
        return {**json.loads(limits.read_text(project / _RECORD))["pages"]}
    except ValueError, LookupError, TypeError, RecursionError:
        return {}
