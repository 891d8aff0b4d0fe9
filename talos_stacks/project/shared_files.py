"""Decide which files of a project ``extends`` may name, and read them."""

import os
import posixpath
from pathlib import Path

from talos_stacks.findings import nearest

MAX_BYTES = 1 << 20
SUFFIXES = (".yaml", ".yml")
_OWN_FOLDER = "put the settings into a file such as shared/base.yaml"
_PATH_HINT = "use a path that starts at the project's folder, such as shared/base.yaml"


class SharedFileError(Exception):
    """A file cannot hold shared settings. ``message`` follows the file's name."""

    def __init__(self, message: str = "does not exist", hint: str = _PATH_HINT) -> None:
        super().__init__(f"{message}; {hint}")
        self.message, self.hint = message, hint


def normalize_name(written: object) -> str:
    """Return the path in the project that an entry of ``extends`` means. Raises SharedFileError."""
    if not isinstance(written, str) or not written.isprintable() or not written:
        raise SharedFileError("is not a file name")
    if "\\" in written:
        raise SharedFileError("has a backslash", "separate folders with /")
    name = posixpath.normpath(written)
    first = name.partition("/")[0].lower()
    if first in ("", "..", "~") or "://" in written:
        raise SharedFileError("is outside the project")
    if first == "patches":
        raise SharedFileError("is in the folder of the machine config patches", _OWN_FOLDER)
    if first.startswith("pulumi."):
        raise SharedFileError("has the name of a stack file or project file", _OWN_FOLDER)
    if not name.endswith(SUFFIXES):
        raise SharedFileError("is not a YAML file", "name a file that ends in .yaml or .yml")
    return name


def reject_link(project: Path, name: str) -> None:
    """Raise SharedFileError if a path follows a link. Git tracks a link without the content that it points to."""
    root, target = project.resolve(), Path(os.path.realpath(project / name))
    if not target.is_relative_to(root):
        raise SharedFileError("follows a link to a file outside the project", "copy the file into the project")
    if target != root / name:
        raise SharedFileError("follows a link", f"name its target, {target.relative_to(root).as_posix()}")


def read_shared_file(project: Path, name: str) -> bytes:
    """Return a file's content, cut off just after ``MAX_BYTES``. Raises SharedFileError."""
    reject_link(project, name)
    path = project / name
    try:
        if not path.exists():
            raise _missing_file_error(project, name)
        if not path.is_file():
            raise SharedFileError("is not a regular file", _OWN_FOLDER)
        with path.open("rb") as file:
            return file.read(MAX_BYTES + 1)
    except OSError as error:
        raise SharedFileError(f"cannot be read: {error.strerror}", "make it readable") from None


def _missing_file_error(project: Path, name: str) -> SharedFileError:
    siblings = (path.relative_to(project).as_posix() for path in (project / name).parent.glob("*.y*ml"))
    similar = nearest(name, siblings, cutoff=0.85)
    return SharedFileError(hint=f'did you mean "{similar}"?' if similar else _PATH_HINT)
