"""Write renderings to their directories: all or none, and without touching unchanged files."""

import os
import shutil
import stat
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import ignore_folder

FINAL = "final.yaml"
ORIGINS = "origins.json"
SECRETS = "secrets.json"
"""The paths of the values that depend on a secret. It is needed when the config shows no placeholders."""
MANIFEST = "rendering.json"
"""The file that marks a directory as a rendering."""


@dataclass(frozen=True)
class Rendering:
    """The files of one rendering, by relative path. ``is_partial`` means that it covers only some nodes."""

    folder: Path
    files: Mapping[str, str] = field(repr=False)
    is_partial: bool = False

    def check(self) -> None:
        """Raise CliError if the directory is not a rendering, or is incompatible with this partial one."""
        if self.folder.exists() and not self.folder.is_dir():
            raise CliError(f"{self.folder} is a file; choose a directory with --out")
        manifest = self.folder / MANIFEST
        if self.folder.is_dir() and any(self.folder.iterdir()) and not manifest.is_file():
            raise CliError(
                f"{self.folder} contains something that is not a rendering; choose another directory with --out"
            )
        if self.is_partial and manifest.is_file() and manifest.read_text(encoding="utf-8") != self.files[MANIFEST]:
            raise CliError(
                f"{self.folder} contains a rendering of another stack, or one with different --show-secrets or"
                " --origins options; omit --node, or choose another directory with --out"
            )

    def is_current(self, mode: int) -> bool:
        """Return whether the directory already has exactly these files, with the given mode."""
        if not self.folder.is_dir() or self.folder.stat().st_mode & 0o777 & ~(mode | 0o111):
            return False
        return {*self._existing} - {*self._other_node_files} == self.files.keys() and all(
            self._is_unchanged(name, mode) for name in self.files
        )

    def stage(self, new: Path, mode: int) -> None:
        """Build the complete new directory at ``new``, reusing unchanged files and those of other nodes."""
        names, existing = (*self.files, *self._other_node_files), set(self._existing)
        for folder in sorted({name.rpartition("/")[0] for name in names}):
            (new / folder).mkdir(parents=True, exist_ok=True)
        for name in names:
            if name not in self.files or (name in existing and self._is_unchanged(name, mode)):
                _link_or_copy(self.folder / name, new / name)
            else:
                with open(f"{new}/{name}", "wb") as file:  # noqa: PTH123 - a Path costs as much as a small write
                    file.write(self.files[name].encode())

    @cached_property
    def _existing(self) -> tuple[str, ...]:
        """The relative paths of the files in the directory."""
        return tuple(_walk(self.folder, ""))

    @cached_property
    def _other_node_files(self) -> tuple[str, ...]:
        """The existing files of nodes that a partial rendering does not cover."""
        own_nodes = {name.partition("/")[0] for name in self.files}
        return tuple(
            name
            for name in self._existing
            if self.is_partial and "/" in name and name.partition("/")[0] not in own_nodes
        )

    def _is_unchanged(self, name: str, mode: int) -> bool:
        """Return whether a file already has the right content and mode."""
        path = self.folder / name
        try:
            current_mode = path.lstat().st_mode
            return current_mode == stat.S_IFREG | mode and path.read_bytes() == self.files[name].encode()
        except OSError:
            return False


def write(renderings: Sequence[Rendering], *, secret: bool) -> None:
    """Replace the previous renderings. If any write fails, all of them stay as they were.

    Unchanged renderings and files are not touched. With `secret`, only the user can read the files. Raises CliError
    and OSError.
    """
    for rendering in renderings:
        rendering.check()
    umask = os.umask(0o077)
    mask = 0o077 if secret else umask
    os.umask(mask)
    mode = 0o666 & ~mask
    staged: dict[Path, Rendering] = {}
    try:
        for rendering in renderings:
            if rendering.is_current(mode):
                continue
            rendering.folder.parent.mkdir(parents=True, exist_ok=True)
            staging = Path(tempfile.mkdtemp(prefix=".rendering-", dir=rendering.folder.parent))
            staged[staging] = rendering
            ignore_folder(staging)
            rendering.stage(staging / "new", mode)
        _swap(staged)
    finally:
        for staging in staged:
            shutil.rmtree(staging, ignore_errors=True)
        os.umask(umask)


def _walk(folder: Path, prefix: str) -> Iterator[str]:
    if folder.is_dir():
        with os.scandir(folder) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    yield from _walk(Path(entry.path), f"{prefix}{entry.name}/")
                else:
                    yield f"{prefix}{entry.name}"


def _link_or_copy(old: Path, new: Path) -> None:
    """Hard-link a file, or copy it if the file system does not support that."""
    try:
        os.link(old, new, follow_symlinks=False)
    except OSError:
        shutil.copy2(old, new, follow_symlinks=False)


def _swap(staged: Mapping[Path, Rendering]) -> None:
    try:
        for staging, rendering in staged.items():
            if rendering.folder.exists():
                rendering.folder.rename(staging / "old")
            (staging / "new").rename(rendering.folder)
    except OSError:
        for staging, rendering in staged.items():
            if not (staging / "new").exists():
                rendering.folder.rename(staging / "new")
            if (staging / "old").exists():
                (staging / "old").rename(rendering.folder)
        raise
