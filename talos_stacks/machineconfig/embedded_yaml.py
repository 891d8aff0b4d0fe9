"""Put secrets into YAML that is itself a text in a patch: an inline manifest, or the Helm values in one.

A scalar keeps its style wherever that style can hold the value, so a manifest's text changes as little as possible.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from talos_stacks.core.secrets.formats import is_sensitive_name
from talos_stacks.findings import Path
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.booleans import YAML_1_1_BOOLEANS
from talos_stacks.machinery.yaml.load import PLAIN, MappingNode, Node, ScalarNode, SequenceNode, alias_of, compose
from talos_stacks.machinery.yaml.resolve import resolve_plain

DOCUMENT_START = re.compile(r"^(?=---\s)", re.MULTILINE)
_BLOCK_STYLES = ("|", ">")
_PROPERTIES = re.compile(r"(?:[&!]\S*\s+)*")
_NOT_IN_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")
"""Characters that JSON leaves unescaped, but that YAML forbids or treats as line breaks."""
_YAML_KEY = re.compile(r"values|valuesContent|.*\.(?:ya?ml|json)")
_OTHER_TYPES = frozenset(("", "<<", "=", *YAML_1_1_BOOLEANS))
"""Kubernetes reads manifests as YAML 1.1, in which these are no strings either."""
_NUMBER = re.compile(r"0|[1-9][0-9]{0,14}|true|false")
_TEXT_KEYS = frozenset(("annotations", "args", "command", "data", "labels", "name", "stringData", "value"))
"""The keys at and below which Kubernetes accepts only strings."""
_UNCOMMENTED_LINE = re.compile(r"(\r(?!\n)|[\n\x85\u2028\u2029])(?!\s*#)")
_UNPRINTABLE = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x84\x86-\x9f\ufffe\uffff]")


class Filling(Protocol):
    """The secrets to put into a text."""

    def is_in(self, text: str) -> bool:
        """Return whether a text has a placeholder."""

    def may_be_source(self, text: str) -> bool:
        """Return whether a text has the placeholder of a secret that release 0.11.0 may have stored as YAML source."""

    def fill(self, text: str) -> str:
        """Return a text with the secrets in place of their placeholders."""

    def within(self, node: ScalarNode) -> Filling:
        """Return the filling for the value of a scalar, from which the parser has removed any quotes."""


def has_only_yaml_characters(text: str) -> bool:
    """Return whether YAML reads a text unchanged once it is quoted as JSON."""
    return not _NOT_IN_YAML.search(text)


def quoted(value: str) -> str:
    return _NOT_IN_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", json.dumps(value, ensure_ascii=False))


def properties_of(source: str) -> str:
    """Return the anchor and the tag with which the source of a value starts."""
    match = _PROPERTIES.match(source)
    return match[0] if match else ""


def holds_yaml(path: Path) -> bool:
    return bool(path) and bool(_YAML_KEY.fullmatch(str(path[-1])))


def literal_block(value: str, before: str) -> str:
    """Return a value as a block scalar that follows the text ``before``, indented by two more spaces than its key."""
    line = before.rpartition("\n")[2]
    indent = " " * (len(line) - len(line.lstrip("- ")) + 2)
    header = "|" if value.endswith("\n") else "|-"
    return f"{header}\n{_indented(value, indent)}"


def fill_yaml(text: str, filling: Filling) -> str:
    """Return YAML in which each scalar has exactly the secrets whose placeholders it had.

    A document that is only a secret stands for YAML itself. It is inserted as it is, like a secret in invalid YAML.
    """
    return "".join(
        _fill_document(part, filling) if filling.is_in(part) else part for part in DOCUMENT_START.split(text)
    )


def _fill_document(text: str, filling: Filling) -> str:
    nodes = _nodes_of(text)
    if len(nodes) < 2:
        return filling.fill(text)
    pieces: list[str] = []
    position = 0
    for index, (path, node) in enumerate(nodes):
        if isinstance(node, ScalarNode) and node.start_mark.index >= position and not alias_of(node):
            pieces.append(_fill_comments(text[position : node.start_mark.index], filling))
            scalar = _Scalar(text, nodes, index, path, node)
            pieces.append(scalar.filled(filling) if filling.is_in(scalar.source) else scalar.source)
            position = node.end_mark.index
    return "".join([*pieces, _fill_comments(text[position:], filling)])


def _fill_comments(text: str, filling: Filling) -> str:
    """Fill the text between two scalars. A secret of several lines must not leave its comment."""
    if not filling.is_in(text):
        return text

    def fill_line(line: re.Match[str]) -> str:
        return _UNCOMMENTED_LINE.sub(r"\1# ", _UNPRINTABLE.sub("?", filling.fill(line[0])))

    return re.sub(r"[^\r\n]+", fill_line, text)


@dataclass(frozen=True)
class _Scalar:
    """A scalar with placeholders. It is number ``index`` of the ``nodes`` of the document ``text``."""

    text: str
    nodes: Sequence[tuple[Path, Node]]
    index: int
    path: Path
    node: ScalarNode

    @property
    def source(self) -> str:
        """The scalar as it is written, with its anchor and its tag."""
        return self.text[self.node.start_mark.index : self.node.end_mark.index]

    def filled(self, filling: Filling) -> str:
        """Return the first way to write the scalar from which YAML reads the right value."""
        pasted = filling.fill(self.source)
        if filling.may_be_source(self.source) and self._is_source(pasted):
            return pasted
        inner = filling.within(self.node)
        value = fill_yaml(self.node.value, inner) if holds_yaml(self.path) else inner.fill(self.node.value)
        before = properties_of(self.source)
        for source in (pasted, *(before + styled for styled in self._in_own_style(value))):
            if (node := self._read(source)) and node.value == value and self._has_right_type(node):
                return source
        return before + quoted(value) + self._ending

    @property
    def _ending(self) -> str:
        """The line breaks that belong to a block scalar."""
        return self.source[len(self.source.rstrip()) :]

    def _in_own_style(self, value: str) -> Iterator[str]:
        if self.node.style == "'":
            yield "'" + value.replace("'", "''") + "'"
        elif self.node.style in _BLOCK_STYLES:
            header, _, body = self.source.removeprefix(properties_of(self.source)).partition("\n")
            line = body.lstrip("\r\n")
            indent = line[: len(line) - len(line.lstrip(" "))]
            yield f"{header}\n{_indented(value, indent)}{self._ending}"
        elif not self.node.style and "\n" in value:
            yield literal_block(value, self.text[: self.node.start_mark.index])

    def _read(self, source: str) -> ScalarNode | None:
        """Return the scalar with another source, or None if that source changes anything else in the document."""
        nodes = _nodes_of(self.text[: self.node.start_mark.index] + source + self.text[self.node.end_mark.index :])
        if [type(node) for _, node in nodes] != [type(node) for _, node in self.nodes]:
            return None
        for (_, old), (_, new) in zip(self.nodes, nodes, strict=True):
            if isinstance(old, ScalarNode) and old.value not in (new.value, self.node.value):
                return None
        node = nodes[self.index][1]
        return node if isinstance(node, ScalarNode) and properties_of(source) == properties_of(self.source) else None

    def _has_right_type(self, node: ScalarNode) -> bool:
        """Return whether a scalar is a string, or else an ordinary number or boolean in a field that may need one."""
        if node.tag != PLAIN or _is_plain_string(node.value):
            return True
        keys = [key for key in self.path if isinstance(key, str)]
        is_text = not _TEXT_KEYS.isdisjoint(keys[-2:]) or any(map(is_sensitive_name, keys[-1:]))
        return bool(_NUMBER.fullmatch(node.value)) and not is_text

    def _is_source(self, pasted: str) -> bool:
        """Return whether the secret can have been cut out of this place, as the whole source of one scalar."""
        node = self._read(pasted)
        if node is None or any(line[:1].strip() for line in pasted.split("\n")[1:]):
            return False
        length = node.end_mark.index - self.node.start_mark.index
        if node.start_mark.index != self.node.start_mark.index or length < len(pasted):
            return False
        return (node.style or "") == (self.node.style or "") or (node.style in _BLOCK_STYLES and bool(node.value))


def _is_plain_string(text: str) -> bool:
    return text.lower() not in _OTHER_TYPES and "\t" not in text and resolve_plain(text)[0] == "str"


def _indented(value: str, indent: str) -> str:
    return "\n".join(indent + line if line else "" for line in value.rstrip("\n").split("\n"))


def _nodes_of(text: str) -> list[tuple[Path, Node]]:
    """Return all nodes of a text in their order, also the keys. Invalid YAML has none."""
    try:
        return [found for root in compose(text) for found in _walk((), root)]
    except ConfigError:
        return []


def _walk(path: Path, node: Node) -> Iterator[tuple[Path, Node]]:
    yield path, node
    if isinstance(node, SequenceNode):
        for index, item in enumerate(node.value):
            yield from _walk((*path, index), item)
    elif isinstance(node, MappingNode):
        for key, value in node.value:
            yield from _walk((*path, "name"), key)  # a key is a string, as a name is
            yield from _walk((*path, key.value if isinstance(key, ScalarNode) else ""), value)
