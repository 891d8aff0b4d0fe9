"""Replace files atomically: a reader, a crash or a full disk finds the old content or the new one."""

import glob
import os
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

PRIVATE = 0o600
_ABANDONED_SECONDS = 3600
"""A younger staging folder may belong to another process that is writing the same file."""


def replace_file(path: Path, content: str | bytes, *, mode: int | None = None, sync: bool = True) -> None:
    """Create or replace a file, with the options of ``replacing``. Raises OSError, which names the file."""
    try:
        with replacing(path, mode=mode, sync=sync) as file:
            file.write(content.encode() if isinstance(content, str) else content)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


@contextmanager
def replacing(path: Path, *, mode: int | None = None, sync: bool = True) -> Iterator[BinaryIO]:
    """Yield a file that takes the place of ``path`` if the block succeeds. Missing folders are created.

    The file is written in a private folder that Git ignores, so no failure or kill leaves a copy that Git would stage.

    Args:
        path: The file. A symbolic link is replaced, not followed.
        mode: The permissions, before the umask. Without it, an existing file keeps its own.
        sync: Wait until the content is on the disk. Turn it off only for a file that can be generated again.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    _remove_leftovers(path)
    staging = Path(tempfile.mkdtemp(prefix=f".{path.name}.new-", dir=path.parent))
    try:
        ignore_folder(staging)
        temporary = staging / "content"
        temporary.touch(0o666 if mode is None else mode)
        with temporary.open("wb") as file:
            if mode is None and path.exists():
                shutil.copymode(path, temporary)
            yield file
            file.flush()
            if sync:
                os.fsync(file.fileno())
        temporary.replace(path)
    finally:
        _remove_staging(staging)


def ignore_folder(folder: Path) -> None:
    """Make Git ignore everything in a folder, whatever the project's own rules are. Raises OSError."""
    (folder / ".gitignore").write_bytes(b"*\n")


def _remove_leftovers(path: Path) -> None:
    """Remove what killed processes have left. Releases before 0.12.0 used one name, for a file or a folder."""
    with suppress(OSError):
        _remove_staging(path.with_name(f".{path.name}.new"))
    for staging in path.parent.glob(f".{glob.escape(path.name)}.new-*"):
        with suppress(OSError):  # its process has just finished, or it is another user's
            if staging.lstat().st_mtime < time.time() - _ABANDONED_SECONDS:
                _remove_staging(staging)


def _remove_staging(staging: Path) -> None:
    """Remove a staging folder, its content before the rule that ignores it."""
    if staging.is_symlink() or not staging.is_dir():
        staging.unlink(missing_ok=True)
        return
    (staging / "content").unlink(missing_ok=True)
    (staging / ".gitignore").unlink(missing_ok=True)
    staging.rmdir()
