"""Write renderings to their directories, all or none and without touching unchanged files, and read them back."""

import json
import os
import shutil
import stat
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, override

from talos_stacks.core.errors import CliError
from talos_stacks.core.files import ignore_folder
from talos_stacks.machineconfig.diff import ComparableConfig, parse_documents, with_secret_paths
from talos_stacks.machineconfig.kubernetes_secrets import Secrets, secret_key
from talos_stacks.machineconfig.paths import Documents, all_paths, format_config_path
from talos_stacks.machineconfig.redaction import DocumentPath, marked_paths
from talos_stacks.machinery import ConfigError
lazy from talos_stacks.lifecycle.manifests.spec import changes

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
        path = self.folder / name
        try:
            current_mode = path.lstat().st_mode
            return current_mode == stat.S_IFREG | mode and path.read_bytes() == self.files[name].encode()
        except OSError:
            return False


class Staging:
    """Where the next content of ``folder`` is built. With ``secret``, only the user can read the files.

    The place is chosen beforehand, so that a fork can fill it. It needs no new directory besides itself.
    """

    def __init__(self, folder: Path, *, secret: bool) -> None:
        self.folder, self.secret = folder, secret
        parent = next((parent for parent in folder.parents if parent.is_dir()), folder)
        self.path = parent / f".rendering-{os.urandom(8).hex()}"

    def fill(self, rendering: Rendering) -> None:
        """Build a rendering, unless the folder has it already. Raises CliError and OSError."""
        rendering.check()
        with _umask(secret=self.secret) as mask:
            if not rendering.is_current(0o666 & ~mask):
                self.path.mkdir(0o700)
                ignore_folder(self.path)
                rendering.stage(self.path / "new", 0o666 & ~mask)

    def discard(self) -> None:
        shutil.rmtree(self.path, ignore_errors=True)


def replace_folders(stagings: Iterable[Staging]) -> None:
    """Replace the previous renderings by those that were built. If one fails, all stay as they were. Raises OSError."""
    filled = [staging for staging in stagings if staging.path.exists()]
    for staging in filled:
        with _umask(secret=staging.secret):
            staging.folder.parent.mkdir(parents=True, exist_ok=True)
    _swap({staging.path: staging.folder for staging in filled})


@contextmanager
def _umask(*, secret: bool) -> Iterator[int]:
    umask = os.umask(0o077)
    mask = 0o077 if secret else umask
    os.umask(mask)
    try:
        yield mask
    finally:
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
    try:
        os.link(old, new, follow_symlinks=False)
    except OSError:
        shutil.copy2(old, new, follow_symlinks=False)


def _swap(staged: Mapping[Path, Path]) -> None:
    try:
        for staging, folder in staged.items():
            if folder.exists():
                folder.rename(staging / "old")
            (staging / "new").rename(folder)
    except OSError:
        for staging, folder in staged.items():
            if not (staging / "new").exists():
                folder.rename(staging / "new")
            if (staging / "old").exists():
                (staging / "old").rename(folder)
        raise


SECRETS_FILE = "kubernetes-secrets.json"
BOOTSTRAP_FILE = "bootstrap-manifests.json"


@dataclass(frozen=True)
class SecretDifference:
    """A Secret that is ``added``, ``changed`` or ``removed``. Its content is never shown."""

    stack: str
    name: str
    kind: str

    @override
    def __str__(self) -> str:
        """``prod: Secret default/web: changed``."""
        return f"{self.stack}: Secret {self.name}: {self.kind}"


def format_secrets(secrets: Secrets) -> str:
    """Return the Secrets as a manifest for `kubectl apply`."""
    return format_objects(secrets.values())


def format_objects(objects: Iterable[Mapping[str, Any]]) -> str:
    """Return the objects as one List."""
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)}, indent=2) + "\n"


def parse_secrets(text: str) -> Secrets:
    """Read the result of `format_secrets`. Raises ValueError, LookupError and TypeError."""
    return {secret_key(item): item for item in json.loads(text)["items"]}


def diff_secrets(
    stack: str, old: Mapping[str, Any], new: Mapping[str, Any], bootstrap_objects: Iterable[Mapping[str, Any]] = ()
) -> list[SecretDifference]:
    """Compare two versions of a stack's Secrets. One that is now among the ``bootstrap_objects`` is not removed."""
    released = {secret_key(item) for item in bootstrap_objects if item.get("kind") == "Secret"} - new.keys()
    old = {key: secret for key, secret in old.items() if key not in released}
    return [SecretDifference(stack, name, kind) for name, kind in sorted(changes(old, new).items())]


@dataclass(frozen=True)
class RenderedConfig:
    """One node's final machine config, and its origins if they were written."""

    config: ComparableConfig
    origins: Mapping[str, Any] | None


@dataclass(frozen=True)
class RenderedStack:
    """The rendering of one stack. `secrets` is `redacted` or `shown`."""

    secrets: str
    nodes: Mapping[str, RenderedConfig]
    kubernetes_secrets: Mapping[str, Any] = field(default_factory=dict, repr=False)
    bootstrap_objects: Sequence[Mapping[str, Any]] = field(default=(), repr=False)


def read(folder: Path) -> dict[str, RenderedStack]:
    """Return the renderings in a directory or its subdirectories, by stack. Raises CliError if there are none."""
    folders = (
        [folder] if (folder / MANIFEST).is_file() else sorted(path.parent for path in folder.glob(f"*/{MANIFEST}"))
    )
    if not folders:
        raise CliError(f"{folder} contains no rendering; create one with `talos-stacks render --out {folder}`")
    return dict(map(_read_rendering, folders))


def _read_rendering(folder: Path) -> tuple[str, RenderedStack]:
    try:
        manifest = _read_json(folder / MANIFEST)
        # Format 1 calls redacted secrets "masked", and always has origins.
        secrets = "shown" if manifest["secrets"] == "shown" else "redacted"
        has_origins = bool(manifest.get("origins", True))
        nodes = {
            path.parent.name: _read_node(path.parent, secrets == "shown", has_origins)
            for path in sorted(folder.glob(f"*/{FINAL}"))
        }
        file = folder / SECRETS_FILE
        objects = parse_secrets(file.read_text(encoding="utf-8")) if file.exists() else {}
        file = folder / BOOTSTRAP_FILE
        created = _read_json(file)["items"] if file.exists() else ()
        return str(manifest["stack"]), RenderedStack(secrets, nodes, objects, created)
    except OSError, ValueError, LookupError, TypeError, RecursionError, ConfigError:
        raise CliError(f"the rendering in {folder} cannot be read; render it again") from None


def _read_node(folder: Path, shows_secrets: bool, has_origins: bool) -> RenderedConfig:
    config = parse_documents((folder / FINAL).read_text(encoding="utf-8"))
    secret_paths = _read_secret_paths(config, folder) if shows_secrets else marked_paths(config)
    return RenderedConfig(
        with_secret_paths(config, secret_paths), _read_json(folder / ORIGINS) if has_origins else None
    )


def _read_secret_paths(config: Documents, folder: Path) -> frozenset[DocumentPath]:
    by_text = {format_config_path(*path): path for path in all_paths(config)}
    # Format 1 lists the paths of secrets in origins.json only.
    paths = _read_json(folder / SECRETS) if (folder / SECRETS).exists() else _read_json(folder / ORIGINS)["secret"]
    return frozenset(by_text[path] for path in paths)


def _read_json(file: Path) -> Any:
    return json.loads(file.read_text(encoding="utf-8"))
