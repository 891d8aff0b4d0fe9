"""A whole stack file as plain values, and changes to the cluster in it."""

import codecs
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Self

from talos_stacks.findings import Finding, Location, Path
from talos_stacks.machinery.yaml.editing import propose_texts
from talos_stacks.machinery.yaml.load import load
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.layers import FileReader, Layer, has_extends, merge_cluster
from talos_stacks.topology.stackfile.syntax import (
    EXTENDS,
    Reader,
    StackFileError,
    decode_text,
    is_cluster_key,
    parse_root,
    short_key,
    yaml_errors,
)

_NOT_ASCII = re.compile(r"[^ -~]")
_HEADER = re.compile(rb"(\xef\xbb\xbf)?(#.*\n)+")
_SECRET_COMMENT = re.compile(rb"^ *#.*\b(secure|encryptionsalt|encryptedkey): .*\n?", re.MULTILINE)

Values = Mapping[str, Any]


@dataclass(frozen=True)
class StackDocument:
    """The values of a stack file, with aliases and merge keys resolved. Paths start at the top of the file."""

    file: str
    values: Mapping[str, Any] = field(repr=False)
    lines: Mapping[Path, int] = field(repr=False)
    misread: tuple[Finding, ...]
    inherited: Mapping[Path, str] = field(default_factory=dict, repr=False)
    """The shared file of each value that ``merged`` has added."""

    @classmethod
    def parse(cls, file: str, content: bytes) -> Self:
        """Parse the content of a stack file. Raises StackFileError."""
        reader = Reader()
        with yaml_errors(file):
            values = reader.value(parse_root(file, content)[0])
        return cls(file, values, reader.lines, tuple(reader.misread))

    @property
    def cluster_path(self) -> tuple[str, str]:
        """The path of the cluster as the file spells it. The file must have one."""
        return "config", next(key for key in self.values["config"] if short_key(key) == "cluster")

    def merged(self, read: FileReader) -> Self:
        """Return the document with its shared files merged in. Raises StackFileError."""
        document = self
        for key, value in mapping(self.values.get("config")).items():
            if is_cluster_key(key) and has_extends(value):
                document = document._merge(key, read)
        return document

    def _merge(self, key: str, read: FileReader) -> Self:
        config, top = self.values["config"], ("config", key)
        own_lines = {path[2:]: line for path, line in self.lines.items() if path[:2] == top}
        cluster = merge_cluster(Layer(self.file, config[key], own_lines), read)
        misread = (replace(item, location=Location(path=top + item.location.path)) for item in cluster.misread)
        return replace(
            self,
            values={**self.values, "config": {**config, key: cluster.values}},
            lines={**self.lines, **{top + path: line for path, line in cluster.origins.lines.items()}},
            misread=(*self.misread, *misread),
            inherited={**self.inherited, **{top + path: file for path, file in cluster.origins.inherited.items()}},
        )

    def canonical(self) -> bytes:
        """Return the values as ASCII flow YAML with every string quoted. Values keep their lines, for messages."""
        parts, current = [], 1
        for line, token in self._tokens(self.values, ()):
            parts.append("\n" * (line - current) + token)
            current = max(current, line)
        return "".join([*parts, "\n"]).encode("ascii")

    def _tokens(self, value: Any, path: Path) -> Iterator[tuple[int, str]]:
        """Yield each piece of text with the earliest line for it."""
        if not isinstance(value, dict | list):
            yield 0, _scalar(value)
            return
        is_map = isinstance(value, dict)
        keys = sorted(value, key=lambda key: self.lines[*path, key]) if is_map else range(len(value))
        yield 0, "{" if is_map else "["
        for key in keys:
            yield self.lines[*path, key], f" {_scalar(key)}: " if is_map else " "
            yield from self._tokens(value[key], (*path, key))
            yield 0, ","
        yield 0, "}" if is_map else "]"


def _scalar(value: object) -> str:
    """Format a scalar as JSON, but without its surrogate pairs, which YAML does not have."""
    return _NOT_ASCII.sub(lambda match: f"\\U{ord(match[0]):08x}", json.dumps(value, ensure_ascii=False))


def edit_cluster(file: str, content: bytes, cluster: Values, read: FileReader) -> bytes:
    """Return a stack file's content such that its merged cluster is ``cluster``. Raises StackFileError."""
    document = StackDocument.parse(file, content)
    config, (_, key) = document.values["config"], document.cluster_path
    own = config[key]
    current = merge_cluster(Layer(file, own), read).values
    inherited = merge_cluster(Layer(file, {EXTENDS: own.get(EXTENDS, [])}), read).values
    wanted = {**document.values, "config": {**config, key: _own_values(own, inherited, current, cluster)}}
    return _edit(document, content, wanted)


def without_secrets(file: str, content: bytes) -> tuple[bytes, list[str]]:
    """Return a stack file's content for another stack, and the keys that it lacks. Raises StackFileError.

    Pulumi's settings for encryption go, and so do the project's other keys, because a secret may be in plaintext.
    An ``environment`` of Pulumi ESC goes too, because it would give the other stack the secrets of this one.
    """
    document = StackDocument.parse(file, content)
    config = document.values["config"]
    kept = {
        key: value
        for key, value in config.items()
        if key == document.cluster_path[1] or (":" in short_key(key) and '"secure":' not in json.dumps(value))
    }
    edited = _edit(document, content, {"config": kept})
    header = _HEADER.match(content)
    if header and not edited.startswith(header[0]):  # It was removed together with the first key.
        edited = header[0] + edited.removeprefix(codecs.BOM_UTF8)
    chosen = [key for key in ("environment", "secretsprovider") if key in document.values]
    return _SECRET_COMMENT.sub(b"", edited), [*chosen, *(short_key(key) for key in config if key not in kept)]


def _edit(document: StackDocument, content: bytes, wanted: dict[str, Any]) -> bytes:
    file = document.file
    for text in propose_texts(decode_text(file, content), dict(document.values), wanted):
        with suppress(StackFileError):
            result = StackDocument.parse(file, text.encode())
            if result.values == wanted and set(result.misread) == set(document.misread):
                return _save_like(content, text)
    raise StackFileError(file, None, "cannot be edited without changing other values", "write it in block style")


def _own_values(own: Values, inherited: Values, old: Values, new: Values) -> dict[str, Any]:
    """Return what the stack file needs for the merged values to change from ``old`` to ``new``."""
    result = dict(own)
    for key, value in new.items():
        if key in old and old[key] == value:
            continue
        if isinstance(value, dict):
            base = mapping(inherited.get(key))
            # A mapping in place of a null inherits again.
            before = old[key] if isinstance(old.get(key), dict) else base
            result[key] = _own_values(mapping(own.get(key)), base, before, value)
        else:
            result[key] = value
    for key in sorted(old.keys() - new.keys()):
        if key in inherited:
            result[key] = None
        else:
            result.pop(key, None)
    return result


def _save_like(original: bytes, text: str) -> bytes:
    """Encode a text with the line ending and the byte order mark of a file. JSON stays JSON."""
    if _is_json(original):
        indent = re.search(rb"[\r\n]([ \t]+)", original)
        text = json.dumps(load(text)[0], ensure_ascii=False, indent=indent[1].decode() if indent else None) + "\n"
    ending = re.search(rb"\r\n?|\n", original)
    mark = codecs.BOM_UTF8 if original.startswith(codecs.BOM_UTF8) else b""
    return mark + text.encode().replace(b"\n", ending[0] if ending else b"\n")


def _is_json(content: bytes) -> bool:
    try:
        json.loads(content)
    except ValueError:
        return False
    return True
