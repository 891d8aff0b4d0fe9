"""Read a stack file's keys and values. A file that Pulumi could not read is rejected with a line number."""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from talos_stacks import findings
from talos_stacks.core import limits
from talos_stacks.findings import Finding, Location, nearest
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.project import PROJECT, ignored_stack_files, stack_names
from talos_stacks.project.own_code import reads_config_key
from talos_stacks.project.shared_files import read_shared_file
from talos_stacks.topology.stackfile import syntax
from talos_stacks.topology.stackfile.layers import Layer, MergedCluster, ValueOrigins, has_extends, merge_cluster
from talos_stacks.topology.stackfile.placement import keys_outside_parts, misindented_key
from talos_stacks.topology.stackfile.syntax import PARTS, InvalidKeysError, Reader, StackFileError
lazy from talos_stacks.topology.loader import cluster_keys

_PROJECT_FILE = "Pulumi.yaml"
_DECLARATION = frozenset(("type", "description", "secret", "items"))
_CLUSTER_HINT = (
    "move the settings to a file such as shared/base.yaml, and name it with `extends` in each stack's cluster; see"
    " docs/how-to/many-clusters.md#share-their-settings"
)
_FOUNDATION_HINT = "move the settings to the stack file; only a cluster can share settings, with `extends`"

CLUSTER = f"{PROJECT}:cluster"
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}")
"""The stack names that Pulumi accepts."""


class MisplacedKeysError(InvalidKeysError):
    """Keys at the wrong depth would be ignored, or make the file invalid YAML."""


class NoStackError(Exception):
    """No stack has the given name."""


@dataclass(frozen=True)
class StackFileContents:
    """The contents of a stack file."""

    name: str
    path: Path
    config: Mapping[str, Any] = field(repr=False)
    """Config values. This project's keys have no prefix, and other projects' do. ``cluster`` may be missing."""
    misread: tuple[Finding, ...]
    """Cluster and foundation values that Pulumi interprets differently from how they look."""
    lines: Mapping[findings.Path, int] = field(repr=False)
    """The line numbers of the top-level keys, of the prefixed ``config`` keys, and of the values in ``PARTS``."""
    top: tuple[str, ...]
    """The file's top-level keys, including ``config``."""
    inherited: Mapping[findings.Path, str] = field(default_factory=dict, repr=False)
    """The shared file of each value that the cluster inherits. Its entry in ``lines`` is a line of that file."""
    blank: frozenset[findings.Path] = frozenset()
    """The keys in ``PARTS`` that have nothing after their colon."""
    emptied: tuple[Finding, ...] = ()
    """The warnings about such keys that remove an inherited value."""

    @property
    def origins(self) -> ValueOrigins:
        """The file and line of each value."""
        return ValueOrigins(self.path.name, self.lines, self.inherited)


def names(folder: Path) -> tuple[str, ...]:
    """Return the names of the stacks that have a file in a directory."""
    return stack_names(folder)


def path_of(name: str, folder: Path) -> Path:
    """Return the path of ``Pulumi.<name>.yaml`` in a directory. Raise NoStackError if it does not exist."""
    path = folder / f"Pulumi.{name}.yaml"
    if "/" in name or not os.path.lexists(path):
        message = f"no stack {name} in {folder}; available stacks: {', '.join(names(folder)) or 'none'}"
        raise NoStackError("\n".join([message, *map(str, ignored_stack_files(folder))]))
    return path


def read(name: str, folder: Path, *, merge: bool = True) -> StackFileContents:
    """Read a stack's file. Raise NoStackError if it is missing, or StackFileError if it is invalid.

    The cluster is merged with the files that it extends, unless ``merge`` is false.
    """
    path = path_of(name, folder)
    if not _NAME.fullmatch(name):
        raise StackFileError(path.name, None, f"{name!r} is not a valid stack name: use letters, digits, -, _ and .")
    try:
        if not path.is_file():
            raise StackFileError(path.name, None, _describe_non_file(path), "replace it with a regular file")
        with syntax.yaml_errors(path.name):
            own = _read_or_explain(name, path)
    except OSError as error:
        raise StackFileError(path.name, None, f"cannot be read: {error.strerror}", limits.read_hint(error)) from None
    return _with_shared_settings(own) if merge and has_extends(own.config.get("cluster")) else own


def merge_in_folder(own: Layer, folder: Path) -> MergedCluster:
    """Merge a cluster with the shared files of a project. Raises StackFileError."""
    return merge_cluster(own, partial(read_shared_file, folder))


def read_clusters(name: str, folder: Path) -> Iterator[MergedCluster]:
    """Yield a stack's clusters in any config namespace, as a user's program may have. Raises StackFileError."""
    for key, value in read(name, folder, merge=False).config.items():
        if syntax.is_cluster_key(key):
            yield merge_in_folder(Layer(path_of(name, folder).name, value), folder)


def settings_files(name: str, folder: Path) -> tuple[Path, ...]:
    """Return the paths of a stack's file and, unless one of them is invalid, of its shared files."""
    try:
        shared = [folder / layer.file for cluster in read_clusters(name, folder) for layer in cluster.layers]
    except NoStackError, StackFileError:
        shared = []
    return folder / f"Pulumi.{name}.yaml", *shared


def project_file_errors(folder: Path, config: Mapping[str, Any]) -> list[Finding]:
    """Report the settings in Pulumi.yaml that have no effect on a stack with this config."""
    try:
        root, _ = syntax.parse_root(_PROJECT_FILE, limits.read_bytes(folder / _PROJECT_FILE))
        return list(_find_ignored_settings(root, config, partial(reads_config_key, folder)))
    except OSError, ConfigError, StackFileError:  # an inline program needs no such file, and Pulumi validates it
        return []


def _describe_non_file(path: Path) -> str:
    if path.is_symlink() and not path.exists():
        return f"is a broken link to {path.readlink()}"
    return "is a directory, not a file" if path.is_dir() else "is not a regular file"


def _read_or_explain(name: str, path: Path) -> StackFileContents:
    try:
        return _read(name, path)
    except ConfigError as error:
        text = syntax.decode_text(path.name, path.read_bytes())
        if cause := misindented_key(path.name, text, error.problems[0].line or 0):
            raise MisplacedKeysError([cause]) from None
        raise


def _with_shared_settings(own: StackFileContents) -> StackFileContents:
    layer = Layer(own.path.name, own.config["cluster"], own.lines, blank=own.blank)
    merged = merge_in_folder(layer, own.path.parent)
    return replace(
        own,
        config={**own.config, "cluster": merged.values},
        misread=(*own.misread, *merged.misread),
        lines={**own.lines, **merged.origins.lines},
        inherited=merged.origins.inherited,
        emptied=merged.emptied,
    )


def _read(name: str, path: Path) -> StackFileContents:
    root, node = syntax.parse_root(path.name, limits.read_bytes(path))
    top = {key: entry for key, (entry, _) in syntax.keys_of(root, node).items()}
    if misplaced := keys_outside_parts(path.name, root, lambda key: reads_config_key(path.resolve().parent, key)):
        raise MisplacedKeysError(misplaced)
    keys = _config_entries(path, top)
    parts = Reader()
    config = {
        key: parts.value(entry, PARTS[key]) if key in PARTS else Reader().value(entry) for key, entry in keys.items()
    }
    return StackFileContents(
        name,
        path,
        config,
        tuple(parts.misread),
        {
            **{(key,): entry.line for key, entry in top.items()},
            **{path or ("cluster",): line for path, line in parts.lines.items()},
            **{(key if ":" in key else f"{PROJECT}:{key}",): entry.line for key, entry in keys.items()},
        },
        tuple(top),
        blank=frozenset(parts.blank),
    )


def _config_entries(path: Path, top: Mapping[str, Entry]) -> dict[str, Entry]:
    """Return the entries under ``config``, with this project's prefix removed from their keys."""
    config = top.get("config")
    if config is not None and (config.text or config.items):
        raise StackFileError(path.name, config.line, "config must be a map of keys and values")
    entries: dict[str, Entry] = {}
    for child in config.keys if config else ():
        key = syntax.short_key(child.path[-1])
        if key in entries:
            raise ConfigError(ConfigProblem(f"duplicate key {PROJECT}:{key}", line=child.line))
        entries[key] = child
    return entries


def missing_cluster_error(written: StackFileContents) -> StackFileError:
    """Return the error for a stack file that defines no cluster."""
    if "config" not in written.top:
        typo = nearest("config", written.top)
        hint = f"rename {typo} to config" if typo else "add it"
        return StackFileError(written.path.name, None, "has no key config", hint)
    lines = {str(path[0]): line for path, line in written.lines.items() if ":" in str(path[0])}
    typo = nearest(CLUSTER, lines)
    hint = f"rename the unused key {typo} to {CLUSTER}" if typo else "add it, with the topology below it"
    return StackFileError(written.path.name, lines.get(typo), f"has no key {CLUSTER}", hint)


def _find_ignored_settings(root: Entry, stack: Mapping[str, Any], is_read: Callable[[str], bool]) -> Iterator[Finding]:
    """Yield the settings of a project file that do not reach a stack with the config ``stack``. Raises ConfigError.

    ``is_read`` returns whether a patch or the user's own program reads a config key.
    """
    config = root.get("config")
    known = cluster_keys(stack["cluster"]).keys if "cluster" in stack else {}
    for entry in (*root.keys, *(config.keys if config else ())):
        written = str(entry.path[-1])
        key = syntax.short_key(written).partition(".")[0]
        is_declaration = bool(entry.keys) and all(child.path[-1] in _DECLARATION for child in entry.keys)
        if is_declaration or entry.path == ("name",):
            continue
        if key in PARTS:
            is_ignored = key in stack
        else:
            value = entry.get("value") or entry.get("default") or entry
            is_setting = key in known and ("." in written or known[key].resembles(Reader().value(value)))
            is_ignored = is_setting and not is_read(syntax.short_key(written))
        if is_ignored:
            message = "has no effect, because Pulumi does not merge it into a stack's settings"
            hint = _FOUNDATION_HINT if key == "foundation" else _CLUSTER_HINT
            yield Finding(Location(_PROJECT_FILE, entry.line, (written,)), message, hint)
