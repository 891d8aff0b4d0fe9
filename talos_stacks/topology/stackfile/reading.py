"""Read a stack file's keys and values. A file that Pulumi could not read is rejected with a line number."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from talos_stacks import findings
from talos_stacks.deprecated import renamed
from talos_stacks.findings import Finding, FindingsError, Location, nearest
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.problems import ConfigProblem
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode
from talos_stacks.project import PROJECT, stack_names
from talos_stacks.project.key_readers import reads_config_key
from talos_stacks.topology.stackfile.placement import keys_outside_parts, misindented_key
from talos_stacks.topology.stackfile.values import PARTS, Reader, keys_of, short_key

CLUSTER = f"{PROJECT}:cluster"
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}")
"""The stack names that Pulumi accepts."""


@renamed(cure="hint")
class StackFileError(FindingsError):
    """A file cannot be read as a stack file. ``line`` starts at 1."""

    def __init__(self, file: str, line: int | None, message: str, hint: str = "fix the file") -> None:
        super().__init__([Finding(Location(file, line), message, hint)])


class MisplacedKeysError(StackFileError):
    """Keys at the wrong depth would be ignored, or make the file invalid YAML."""

    def __init__(self, errors: Iterable[Finding]) -> None:
        FindingsError.__init__(self, errors)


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


def names(folder: Path) -> tuple[str, ...]:
    """Return the names of the stacks that have a file in a directory."""
    return stack_names(folder)


def path_of(name: str, folder: Path) -> Path:
    """Return the path of ``Pulumi.<name>.yaml`` in a directory. Raise NoStackError if it does not exist."""
    path = folder / f"Pulumi.{name}.yaml"
    if "/" in name or not os.path.lexists(path):
        raise NoStackError(f"no stack {name} in {folder}; available stacks: {', '.join(names(folder)) or 'none'}")
    return path


def read(name: str, folder: Path) -> StackFileContents:
    """Read a stack's file. Raise NoStackError if it is missing, or StackFileError if it is invalid."""
    path = path_of(name, folder)
    if not _NAME.fullmatch(name):
        raise StackFileError(path.name, None, f"{name!r} is not a valid stack name: use letters, digits, -, _ and .")
    try:
        if not path.is_file():
            raise StackFileError(path.name, None, _describe_non_file(path), "replace it with a regular file")
        with yaml_errors(path.name):
            return _read_or_explain(name, path)
    except OSError as error:
        raise StackFileError(path.name, None, f"cannot be read: {error.strerror}", "make it readable") from None


@contextmanager
def yaml_errors(file: str) -> Iterator[None]:
    """Turn the parser's ConfigError into a StackFileError."""
    try:
        yield
    except ConfigError as error:
        (problem,) = error.problems
        raise StackFileError(file, problem.line, f"is not valid YAML: {problem.message}") from None


def _describe_non_file(path: Path) -> str:
    if path.is_symlink() and not path.exists():
        return f"is a broken link to {path.readlink()}"
    return "is a directory, not a file" if path.is_dir() else "is not a regular file"


def _read_or_explain(name: str, path: Path) -> StackFileContents:
    try:
        return _read(name, path)
    except ConfigError as error:
        if cause := misindented_key(path.name, _decode(path.read_bytes()), error.problems[0].line or 0):
            raise MisplacedKeysError([cause]) from None
        raise


def _decode(content: bytes) -> str:
    return re.sub(r"\r\n?", "\n", content.decode("utf-8-sig"))


def _read(name: str, path: Path) -> StackFileContents:
    root, node = parse_root(path.name, path.read_bytes())
    top = {key: entry for key, (entry, _) in keys_of(root, node).items()}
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
    )


def parse_root(file: str, content: bytes) -> tuple[Entry, MappingNode]:
    """Return the top-level map of a stack file. Raises StackFileError, or ConfigError for invalid YAML."""
    try:
        documents = parse_entries(_decode(content))
    except UnicodeDecodeError:
        raise StackFileError(file, None, "is not UTF-8 text") from None
    root = documents[0] if documents else None
    if root is None or not isinstance(root.node, MappingNode):
        raise StackFileError(file, None, "has no configuration: it must be a map with the key config")
    if len(documents) > 1:
        line = documents[1].line
        raise StackFileError(file, line, "starts a second YAML document, which Pulumi ignores", "remove it")
    return root, root.node


def _config_entries(path: Path, top: Mapping[str, Entry]) -> dict[str, Entry]:
    """Return the entries under ``config``, with this project's prefix removed from their keys."""
    config = top.get("config")
    if config is not None and (config.text or config.items):
        raise StackFileError(path.name, config.line, "config must be a map of keys and values")
    entries: dict[str, Entry] = {}
    for child in config.keys if config else ():
        key = short_key(child.path[-1])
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
