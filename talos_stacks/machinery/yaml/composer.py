"""Compose YAML nodes as Talos's parser does. Uses libyaml, and falls back to pure Python where libyaml is stricter."""

import re
import unicodedata
from copy import copy
from functools import lru_cache
from typing import Any, override

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from talos_stacks.machinery.errors import ConfigError, ConfigProblem, YamlSyntaxError
from talos_stacks.machinery.yaml.resolve import MAX_DEPTH, PLAIN, STRING, check_depth, check_entries, check_size, line

_SPACES = "[\u00a0\u2000-\u200d\u202f\u205f\u2060\u3000\ufeff]"
_LOOKALIKE = re.compile(f"^ *(\t)|({_SPACES})")
_FOREIGN_TEXT = {
    r"^```": "``` is a Markdown code fence, which is not part of the data; delete its lines",
    r"^(<{7} |={7}$|>{7} )": "the line is a Git conflict marker; resolve the conflict, and delete its markers",
    r"^ *[\u00a0\u2000-\u200b\u202f\u3000]": (
        "the line is indented with no-break or other special spaces, as in text from a web page; use ordinary spaces"
    ),
}
"""Lines that merging or pasting leaves in a file. The parser often fails only further down, and for another reason."""

_ALIAS = "alias"
_SLASH = re.compile(r"(?<!\\)(?:\\\\)*\\/")
_FLOW_WORD = r"(?:[^\s\0:,?\[\]{}]|[:?](?![\s\0]))+"
_FLOW_SCALAR = re.compile(rf"{_FLOW_WORD}(?:[ \t]+(?!#){_FLOW_WORD})*")
# Detects a directive or an anchor. Neither starts directly after a letter or digit, and CEL's `&&` is not an anchor.
_ANCHOR_OR_DIRECTIVE = re.compile(r"(?<!\w)(?:&[^\s&]|%)")
# Detects what only libyaml accepts: a comma directly after a tag, or `\/` in quotes.
_LIBYAML_ONLY = re.compile(r"!\S*,|\\/")
# Without aliases, each level of nesting takes at least one of these characters.
_NESTING_INDICATORS = "[{-:?"
# libyaml's errors for input that Talos's parser may accept.
_RETRIED_ERRORS = ("found unexpected ':'", "did not find expected node content")
_Parser: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def find_foreign_text(text: str) -> ConfigProblem | None:
    """Return a line that merging or pasting has left in a text that cannot be parsed. The problem quotes nothing."""
    for pattern, message in _FOREIGN_TEXT.items():
        if found := re.search(pattern, text, re.MULTILINE):
            return ConfigProblem(message, line=text.count("\n", 0, found.start()) + 1)
    return None


def separator_hint(value: object) -> str:
    """Return the fix for a string that would be a map or a list with an ordinary space, or "" for any other value."""
    match = re.search(f"(:|^-)({_SPACES})", value) if isinstance(value, str) else None
    return f'replace the {_describe(match[2])}, after "{match[1]}" with an ordinary space' if match else ""


def _describe(character: str) -> str:
    return f"U+{ord(character):04X}, {unicodedata.name(character).lower()}"


def describe_lookalike(text: str, line: int) -> str:
    """Return a remark to append to the error at ``line`` (from 1), or "" if there is no such character.

    The parser takes the character for part of a word, so it often fails only on the next line that has content.
    """
    lines = list(enumerate(text.split("\n")[:line], start=1))
    earlier = [(number, content) for number, content in lines[: line - 1] if content.strip(" \r")[:1] not in ("", "#")]
    for number, content in (*lines[line - 1 :], *earlier[-1:]):
        if match := _LOOKALIKE.search(content):
            if match[1]:
                return f" (line {number} is indented with a tab; use spaces)"
            return f" (line {number} has {_describe(match[2])}; retype the spaces on that line)"
    return ""


class _DeferredResolver:
    """A resolver that leaves plain scalars unresolved."""

    def resolve(self, kind: type[Node], value: str | None, implicit: Any) -> str:
        """Tag plain scalars as PLAIN and quoted scalars as strings."""
        if kind is ScalarNode:
            return PLAIN if implicit[0] else STRING
        return "tag:yaml.org,2002:seq" if kind is SequenceNode else "tag:yaml.org,2002:map"

    def descend_resolver(self, current_node: Node | None, current_index: Any) -> None:
        """Do nothing, because path resolvers are not used."""

    def ascend_resolver(self) -> None:
        """Do nothing, because path resolvers are not used."""


class _Composer(_DeferredResolver, _Parser):  # type: ignore[misc]
    """Composes nodes with libyaml."""


class _SlowComposer(_DeferredResolver, yaml.SafeLoader):  # type: ignore[misc]
    """Composes nodes with PyYAML's parser, changed to read ``[::1]`` and the key in ``{1:, 2: 3}`` as plain scalars."""

    @override
    def check_value(self) -> bool:
        """Return whether ``:`` starts a value. It does not if it is the first character of a flow list item."""
        starts = self.buffer[: self.pointer].rstrip()[-1:] in ("[", ",")
        return not (self.flow_level and starts and self._is_non_space(self.peek(1))) and bool(super().check_value())

    @override
    def check_plain(self) -> bool:
        """Return whether a plain scalar starts here."""
        return bool(super().check_plain()) or (self.peek() == ":" and self._is_non_space(self.peek(1)))

    @override
    def scan_plain(self) -> Any:
        """Scan a plain scalar. In flow style, ``:`` ends it only if a space follows."""
        match = _FLOW_SCALAR.match(self.buffer, self.pointer) if self.flow_level else None
        if match is None:
            return super().scan_plain()
        start = self.get_mark()
        self.allow_simple_key = False
        self.forward(len(match[0]))
        return yaml.ScalarToken(match[0], True, start, self.get_mark())

    @staticmethod
    def _is_non_space(char: str) -> bool:
        return not (char.isspace() or char == "\0")


def compose(text: str, *, is_dump: bool = False) -> list[Node]:
    """Parse a text into one node per document. Raises ConfigError for invalid YAML.

    A dump of a cluster's objects may have any number of entries.
    """
    if not is_dump:
        check_entries(text, _Composer)
    has_anchors = _ANCHOR_OR_DIRECTIVE.search(text) is not None
    try:
        documents = _compose_with(_Composer, text, has_anchors)
    except (yaml.YAMLError, UnicodeEncodeError) as error:
        if getattr(error, "problem", None) not in _RETRIED_ERRORS:
            raise _syntax_error(error, text) from None
        try:
            documents = _compose_with(_SlowComposer, text, has_anchors)
        except yaml.YAMLError:
            raise _syntax_error(error, text) from None
    needs_scalar_check = _LIBYAML_ONLY.search(text) is not None
    sizes: dict[int, int] = {}
    can_be_deep = has_anchors or sum(map(text.count, _NESTING_INDICATORS)) >= MAX_DEPTH
    for document in documents:
        if can_be_deep:
            check_depth(document)
        if needs_scalar_check:
            _check_scalars(document, text)
        if has_anchors:
            check_size(document, sizes)
    return documents


def parse_events(text: str) -> list[Any]:
    """Return the parser's events, which have the position of each value. Raises ConfigError for invalid YAML."""
    compose_shared(text)
    try:
        return list(yaml.parse(text, _Composer))
    except yaml.YAMLError:
        return list(yaml.parse(text, _SlowComposer))


@lru_cache(maxsize=1024)
def compose_shared(text: str) -> tuple[Node, ...]:
    """Like ``compose``, for the several readers of a patch. They share the nodes, and must not modify them."""
    return tuple(compose(text))


def _check_scalars(node: Node, text: str) -> None:
    """Reject what libyaml accepts but Talos does not: ``\\/`` in quotes, and a comma directly after a tag."""
    if isinstance(node, ScalarNode):
        start, end = node.start_mark.index, node.end_mark.index
        if node.style == '"' and _SLASH.search(text[start:end]):
            raise YamlSyntaxError("found unknown escape character", line(node))
        if node.tag != PLAIN and not node.value and not node.style and text[end : end + 1] == ",":
            raise YamlSyntaxError("missing space after the tag", line(node))
    elif not alias_of(node):
        for part in node.value:
            for child in part if isinstance(part, tuple) else (part,):
                _check_scalars(child, text)


def _compose_with(kind: Any, text: str, has_anchors: bool) -> list[Node]:
    loader = kind(text)
    try:
        return _from_events(loader) if has_anchors else _documents(loader)
    finally:
        loader.dispose()


def _documents(loader: Any) -> list[Node]:
    documents: list[Node] = []
    while loader.check_node():
        documents.append(loader.get_node())
    return documents


def _from_events(loader: Any) -> list[Node]:
    """Compose from parser events to match Talos: anchors are visible across ``---``, and %YAML must be 1.1."""
    documents: list[Node] = []
    anchors: dict[str, Node] = {}
    while not isinstance(event := _next(loader), yaml.StreamEndEvent):
        if isinstance(event, yaml.DocumentStartEvent) and event.start_mark is not None:
            if event.version not in (None, (1, 1)):
                message = "the %YAML directive must be 1.1 or omitted"
                raise ConfigError(ConfigProblem(message, line=event.start_mark.line + 1))
            documents.append(_compose_node(loader, _next(loader), anchors, 0))
    return documents


def _next(loader: Any) -> Any:
    return loader.get_event()


def _compose_node(loader: Any, event: Any, anchors: dict[str, Node], depth: int) -> Node:
    if depth > MAX_DEPTH:
        raise ConfigError(ConfigProblem("the document is nested too deeply", line=event.start_mark.line + 1))
    if isinstance(event, yaml.AliasEvent):
        return _resolve_alias(event, anchors)
    begin, end = event.start_mark, event.end_mark
    explicit_tag = event.tag if event.tag not in (None, "!") else None
    node: Node
    if isinstance(event, yaml.ScalarEvent):
        tag = explicit_tag or (STRING if event.style else PLAIN)
        node = ScalarNode(tag, event.value, begin, end, event.style)
    else:
        kind = SequenceNode if isinstance(event, yaml.SequenceStartEvent) else MappingNode
        node = kind(explicit_tag or "", [], begin, end)
    if event.anchor:
        anchors[event.anchor] = node
    if not isinstance(node, ScalarNode):
        while not isinstance(event := _next(loader), (yaml.SequenceEndEvent, yaml.MappingEndEvent)):
            child: Any = _compose_node(loader, event, anchors, depth + 1)
            if isinstance(node, MappingNode):
                child = (child, _compose_node(loader, _next(loader), anchors, depth + 1))
            node.value.append(child)
    return node


def _resolve_alias(event: Any, anchors: dict[str, Node]) -> Node:
    if event.anchor not in anchors:
        raise YamlSyntaxError("found undefined alias", event.start_mark.line + 1)
    node = copy(anchors[event.anchor])
    setattr(node, _ALIAS, event.anchor)
    return node


def alias_of(node: Node) -> str:
    """Return the anchor name if the node is an alias, otherwise an empty string."""
    return str(getattr(node, _ALIAS, ""))


def _syntax_error(error: yaml.YAMLError | UnicodeEncodeError, text: str) -> YamlSyntaxError:
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    message = getattr(error, "problem", None) or getattr(error, "reason", None) or "it cannot be parsed"
    if mark is None:
        return YamlSyntaxError(message, None)
    return YamlSyntaxError(message + describe_lookalike(text, mark.line + 1), mark.line + 1)
