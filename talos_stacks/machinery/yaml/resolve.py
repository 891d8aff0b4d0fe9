"""Resolve a YAML scalar to a tag and a value as Talos's parser does, regardless of the target field."""

import base64
import re
from functools import lru_cache
from itertools import chain, islice
from typing import Any

import yaml
from yaml.nodes import Node, ScalarNode, SequenceNode

from talos_stacks.core.limits import DEPTH, YAML_ENTRIES
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.yaml.booleans import BOOLEANS
from talos_stacks.machinery.yaml.emit import Verbatim, normalize_timestamp

MAX_DEPTH = DEPTH
# The maximum size of a document after its aliases are expanded.
MAX_NODES = 100_000
_ENTRY_TOKENS = (yaml.ValueToken, yaml.BlockEntryToken, yaml.FlowEntryToken, yaml.DocumentStartToken)

PLAIN = "plain"
STRING = "tag:yaml.org,2002:str"
_STANDARD = "tag:yaml.org,2002:"
_NULL = frozenset(("", "~", "null", "Null", "NULL"))
_KEYWORDS: dict[str, tuple[str, Any]] = {
    **dict.fromkeys(_NULL, ("null", None)),
    **{word: ("bool", value) for word, value in BOOLEANS.items()},
    **dict.fromkeys((".nan", ".NaN", ".NAN"), ("float", float("nan"))),
    **{sign + word: ("float", float(sign + "inf")) for sign in ("", "+", "-") for word in (".inf", ".Inf", ".INF")},
    **dict.fromkeys(("-0", "-0.0"), ("float", -0.0)),
}
_INTEGER = re.compile(r"[-+]?(?:0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9][0-9]*)")
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")


def line(node: Node) -> int:
    """Return the line of a node, starting at 1."""
    number: int = node.start_mark.line
    return number + 1


def node_error(node: Node, message: str) -> ConfigError:
    return ConfigError(ConfigProblem(message, line=line(node)))


def check_entries(text: str, loader: Any) -> None:
    """Reject a text with too many entries, before any node is built."""
    if len(text) > YAML_ENTRIES and _has_too_many_entries(text, loader):
        raise ConfigError(f"it exceeds the limit of {YAML_ENTRIES:,} keys and list items")


@lru_cache(maxsize=8)
def _has_too_many_entries(text: str, loader: Any) -> bool:
    if sum(map(text.count, ":-,")) <= YAML_ENTRIES:
        return False
    entries = (token for token in yaml.scan(text, loader) if isinstance(token, _ENTRY_TOKENS))
    try:
        return any(islice(entries, YAML_ENTRIES, None))
    except yaml.YAMLError, UnicodeEncodeError:  # the parser reports these
        return False


def check_depth(document: Node) -> None:
    """Reject a document that is nested deeper than any real config. This also rejects recursive aliases."""
    level = [document]
    for depth in range(MAX_DEPTH + 2):
        # A node that several aliases refer to is visited once per level.
        inner = {id(node.value): node for node in level if not isinstance(node, ScalarNode)}
        if not inner:
            return
        if depth > MAX_DEPTH:
            raise node_error(next(iter(inner.values())), "the document is nested too deeply")
        level = [child for node in inner.values() for child in _children(node)]


def _children(node: Node) -> list[Node]:
    return node.value if isinstance(node, SequenceNode) else list(chain.from_iterable(node.value))


def check_size(node: Node, sizes: dict[int, int]) -> int:
    """Return the number of nodes after alias expansion. Raises ConfigError if it exceeds the limit."""
    if isinstance(node, ScalarNode):
        return 1
    if id(node.value) in sizes:
        return sizes[id(node.value)]
    size = 1 + sum(check_size(part, sizes) for part in _children(node))
    if size > MAX_NODES:
        raise node_error(node, "the document is too large after expanding its aliases")
    sizes[id(node.value)] = size
    return size


def is_null(node: ScalarNode) -> bool:
    """Return whether a scalar is null, which leaves its field unset."""
    return node.tag in (PLAIN, _STANDARD + "null") and node.value in _NULL


def scalar_value(node: ScalarNode) -> Any:
    """Resolve a scalar in a free-form map to None, a bool, an int, a float, a date (``Verbatim``) or a string.

    0o644, 0x1f, 0b11, 0644 (octal) and 1_000 are integers, and 08 is a float. YAML 1.1 booleans such as off and yes
    are strings. Raises ConfigError if the value does not match its tag.
    """
    return resolve_scalar(node)[1]


def text_of(node: ScalarNode) -> str:
    """Return a scalar as a string, decoding ``!!binary``. Raises ConfigError if the value does not match its tag."""
    if node.tag in (PLAIN, STRING):
        return str(node.value)
    tag, value = resolve_scalar(node)
    return str(value) if tag == "binary" else str(node.value)


def resolve_scalar(node: ScalarNode) -> tuple[str, Any]:
    """Return a scalar's resolved tag (null, bool, int, float, timestamp, str, binary or a custom one) and value."""
    text: str = node.value
    if node.tag == STRING:
        return "str", text
    if node.tag == PLAIN:
        return resolve_plain(text)
    tag = node.tag.removeprefix(_STANDARD)
    if tag == "binary":
        return tag, _decode_binary(node)
    if tag not in ("null", "bool", "int", "float", "timestamp"):
        return tag, text
    inferred, value = resolve_plain(text, dates=tag == "timestamp")
    if (tag, inferred) == ("float", "int") and abs(value) < 1 << 63:
        return "float", float(value)
    if inferred != tag:
        raise node_error(node, f"the value does not match its tag !!{tag}")
    return inferred, value


def resolve_plain(text: str, *, dates: bool = True) -> tuple[str, Any]:
    """Infer the tag and the value of a plain scalar."""
    if text in _KEYWORDS:
        return _KEYWORDS[text]
    if text[0] == ".":
        return _parse_float(text)
    if text[0] not in "+-0123456789":
        return "str", text
    if dates and (stamp := normalize_timestamp(text)):
        return "timestamp", Verbatim(stamp)
    digits = text.replace("_", "")
    if _INTEGER.fullmatch(digits) and (number := _parse_integer(digits)) is not None:
        return "int", number
    inferred, value = _parse_float(digits)
    return (inferred, value) if inferred == "float" else ("str", text)


def _parse_integer(digits: str) -> int | None:
    """Parse an integer in one of Go's notations. Return None if it does not fit in 64 bits."""
    sign = -1 if digits[0] == "-" else 1
    body = digits.lstrip("+-").lower()
    base = {"0x": 16, "0b": 2, "0o": 8}.get(body[:2], 8 if len(body) > 1 and body[0] == "0" else 10)
    if base == 10 and len(body) > len(str(1 << 64)):  # Python rejects thousands of digits
        return None
    number = sign * int(body[2:] if body[1:2] in ("x", "b", "o") else body, base)
    limit = 1 << 63 if digits[0] in "+-" else 1 << 64
    return number if -(1 << 63) <= number < limit else None


def _parse_float(text: str) -> tuple[str, Any]:
    if _FLOAT.fullmatch(text):
        number = float(text)
        if abs(number) != float("inf"):
            return "float", number
    return "str", text


def _decode_binary(node: ScalarNode) -> str:
    try:
        data = base64.b64decode(re.sub(r"[\r\n]", "", node.value), validate=True)
    except ValueError:
        raise node_error(node, "the value does not match its tag !!binary") from None
    return data.decode("utf-8", "surrogateescape")
