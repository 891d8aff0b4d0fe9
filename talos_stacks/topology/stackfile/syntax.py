"""Parse a stack file or a shared file, and decode its values as Pulumi does with Go's yaml.v3.

``off``, ``yes`` and ``52:54:00:12:34:56`` stay strings. But ``010`` becomes 8, ``1.10`` becomes 1.1, and a date gains a
time of day, so those are rejected. ``pulumi config --json`` shows how Pulumi reads a value.
"""

import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location, Path
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.yaml.composer import compose_shared
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, ScalarNode, SequenceNode, scalar_value
from talos_stacks.project import PROJECT

PARTS: Mapping[str, Path] = {"cluster": (), "foundation": ("foundation",)}
"""The project's top-level config keys, each with the prefix of the finding paths inside it."""
KEYS = ("config", "environment", "secretsprovider", "encryptedkey", "encryptionsalt")
"""The top-level keys that Pulumi reads from a stack file."""
EXTENDS = "extends"
"""The cluster's key for its shared files. It is in no model, because the files are merged before validation."""
_STANDARD = "tag:yaml.org,2002:"
_DATE = re.compile(r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[Tt ].*)?")
_AMBIGUOUS = re.compile(
    r"[-+]?0[0-9_]+"  # octal or decimal, depending on the YAML version
    r"|[-+]?0b[01_]+"
    r"|[-+]?[0-9.]*_[0-9_.]*"  # a string or a number, depending on the YAML version
    r"|[-+]?[0-9]*\.[0-9]*0",  # loses its trailing zero
)
_MAX_EXACT_INTEGER = 2**53
"""Larger numbers lose precision in JSON."""


@dataclass
class Reader:
    """Decodes values, recording the line of each and the values that Pulumi would change."""

    misread: list[Finding] = field(default_factory=list)
    lines: dict[Path, int] = field(default_factory=dict)
    blank: set[Path] = field(default_factory=set)
    """The keys that have nothing after their colon, not even ``null``."""

    def value(self, entry: Entry, loc: Path = ()) -> Any:
        """Return the value as Pulumi passes it to the program. Raise ConfigError if Pulumi cannot use it."""
        self.lines.setdefault(loc, entry.line)
        node = entry.node
        if isinstance(node, SequenceNode):
            return [self.value(item, (*loc, index)) for index, item in enumerate(entry.items)]
        if isinstance(node, MappingNode):
            return self._mapping(entry, node, loc)
        return self._scalar(entry, node, loc) if isinstance(node, ScalarNode) else None

    def _mapping(self, entry: Entry, node: MappingNode, loc: Path) -> dict[str, Any]:
        result: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for name, (child, key) in keys_of(entry, node).items():
            if name == "<<" and key.tag == PLAIN:
                for part in self._maps(child, loc):
                    merged = {**part, **merged}
                continue
            if key.tag == PLAIN and not isinstance(self._decode(key, child.line), str):
                self._report((*loc, name), name, "is a key that Pulumi does not read as a string", "put it in quotes")
            result[name] = self.value(child, (*loc, name))
        # Pulumi serializes config as JSON with sorted keys, so the program sees maps in that order.
        return dict(sorted({**merged, **result}.items()))

    def _maps(self, entry: Entry, loc: Path) -> Iterator[dict[str, Any]]:
        value = self.value(entry, loc)
        for part in value if isinstance(value, list) else [value]:
            if not isinstance(part, dict):
                raise ConfigError(ConfigProblem("<< requires a map", line=entry.line))
            yield part

    def _scalar(self, entry: Entry, node: ScalarNode, loc: Path) -> Any:
        text = entry.text
        decoded = self._decode(node, entry.line)
        if node.tag != PLAIN:
            return decoded
        if not text:
            self.blank.add(loc)
        if _DATE.fullmatch(text):
            self._report(loc, text, "is read by Pulumi as a date, and gains a time of day", "put it in quotes")
        elif isinstance(decoded, bool) or not isinstance(decoded, int | float):
            return decoded
        elif not math.isfinite(decoded):
            self._report(loc, text, "is a number that Pulumi cannot store", "put it in quotes if it is a string")
        elif _AMBIGUOUS.fullmatch(text) or abs(decoded) > _MAX_EXACT_INTEGER:
            shown = str(_json_number(float(decoded) if abs(decoded) > _MAX_EXACT_INTEGER else decoded))
            self._report(loc, text, f"is read by Pulumi as {shown}", _number_hint(loc, entry, shown))
        else:
            return _json_number(decoded)
        return text

    def _decode(self, node: ScalarNode, line: int) -> Any:
        if node.tag == PLAIN and _DATE.fullmatch(node.value):
            return None  # a date is neither a string nor a number
        if node.tag != PLAIN and (node.tag.endswith(":binary") or not node.tag.startswith(_STANDARD)):
            raise ConfigError(ConfigProblem(f"the tag {node.tag} is not supported", line=line))
        try:
            return scalar_value(node)
        except ConfigError as error:
            raise ConfigError(replace(error.problems[0], line=line)) from None

    def _report(self, loc: Path, text: str, message: str, hint: str) -> None:
        self.misread.append(Finding.at(loc, text, message, hint))


def keys_of(entry: Entry, node: MappingNode) -> dict[str, tuple[Entry, ScalarNode]]:
    """Return a map's values and key nodes by key. Raise ConfigError for a duplicate or non-string key."""
    entries: dict[str, tuple[Entry, ScalarNode]] = {}
    for child, (key, _) in zip(entry.pairs, node.value, strict=True):
        name = str(child.path[-1])
        if not isinstance(key, ScalarNode):
            raise ConfigError(ConfigProblem("a key must be a string", line=child.line))
        if name in entries:
            raise ConfigError(ConfigProblem(f"duplicate key {_format_key(name)}", line=child.line))
        entries[name] = child, key
    return entries


def is_encrypted(value: object) -> bool:
    """Return whether a value has the form in which Pulumi stores a secret."""
    return isinstance(value, dict) and set(value) == {"secure"} and isinstance(value["secure"], str)


def is_cluster_key(key: str) -> bool:
    """Return whether a config key names a cluster, in this project's namespace or in that of a user's program."""
    return key.rpartition(":")[2] == "cluster"


def short_key(key: object) -> str:
    """Return a key of ``config`` without the project's namespace, which Pulumi accepts in three spellings."""
    return str(key).replace(":config:", ":").removeprefix(f"{PROJECT}:")


def _format_key(key: str) -> str:
    """Format a key for a message, quoting it unless it is a simple word."""
    return key if re.fullmatch(r"[\w.:/@-]{1,64}", key) else json.dumps(key[:64])


def _number_hint(loc: Path, entry: Entry, shown: str) -> str:
    text = entry.text
    if loc[:1] == ("versions",) and re.fullmatch(r"[0-9]+\.[0-9]+", text):
        patch = "" if loc[1:] == ("contract",) else ".0"
        return f"use the full version with a leading v, such as v{text}{patch}"
    if decimal := entry.unpadded_number:
        return f'remove the leading zero: {decimal}, or write "{text}" in quotes if it is a string'
    return f'use {shown}, or "{text}" in quotes if it is a string'


def _json_number(number: float) -> int | float:
    return int(number) if float(number).is_integer() else number


class StackFileError(FindingsError):
    """A file cannot be read as a stack file. ``line`` starts at 1."""

    def __init__(self, file: str, line: int | None, message: str, hint: str = "fix the file") -> None:
        super().__init__([Finding(Location(file, line), message, hint)])


class InvalidKeysError(StackFileError):
    """Some keys keep a stack's settings from being read."""

    def __init__(self, errors: Iterable[Finding]) -> None:
        FindingsError.__init__(self, errors)


@contextmanager
def yaml_errors(file: str) -> Iterator[None]:
    try:
        yield
    except ConfigError as error:
        (problem,) = error.problems
        raise StackFileError(file, problem.line, f"is not valid YAML: {problem.message}") from None


def decode_text(file: str, content: bytes) -> str:
    """Return a file's text with line feeds and without a byte order mark. Raises StackFileError."""
    try:
        return re.sub(r"\r\n?", "\n", content.decode("utf-8-sig"))
    except UnicodeDecodeError:
        raise StackFileError(file, None, "is not UTF-8 text", "save it as UTF-8") from None


def parse_root(file: str, content: bytes) -> tuple[Entry, MappingNode]:
    """Return the top-level map of a stack file. Raises StackFileError, or ConfigError for invalid YAML."""
    text = decode_text(file, content)
    documents = parse_entries(text)
    root = documents[0] if documents else None
    if root is None or not isinstance(root.node, MappingNode):
        raise StackFileError(file, None, "has no configuration: it must be a map with the key config")
    if len(documents) > 1:
        line = documents[1].line
        raise StackFileError(file, line, "starts a second YAML document, which Pulumi ignores", "remove it")
    if compose_shared(text)[0] is not root.node:  # `pulumi config set` would delete all settings
        message = "follows an empty YAML document, and Pulumi reads only that one"
        raise StackFileError(file, root.line, message, "remove the --- lines above it")
    return root, root.node
