"""Apply JSON patches as Talos does. Talos supports them only for single-document configs.

Talos's JSON patch library is more lenient than RFC 6902: an absent key can be replaced, copied and tested for null, a
pointer may omit its leading slash, and an index may be negative. It is stricter in one way: "test" compares the text
of scalars, so 7445.0 does not equal 7445.
"""

import json
import re
from typing import Any

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.values import deep_copy
from talos_stacks.machinery.yaml.booleans import YAML_1_1_BOOLEANS
from talos_stacks.machinery.yaml.emit import Argument, Verbatim
from talos_stacks.machinery.yaml.resolve import resolve_plain

type Operation = dict[str, Any]
_TOKEN = re.compile(r'\s*(?:(?P<sign>[\[\]{},:])|(?P<scalar>"(?:[^"\\]|\\.)*"|[^\s\[\]{},:"]+))')
_PLAIN_BELOW = 1e21  # Go writes larger numbers with an exponent
_SLASH = re.compile(r"(?<!\\)(?:\\\\)*\\/")
_ESCAPED = {char: f"\\u{ord(char):04x}" for char in "<>&\u2028\u2029"}


class Scalar(str):
    """A string, number or boolean, stored as its JSON text."""

    __slots__ = ()


_NULL = Scalar("null")


class _OperationError(Exception):
    """An operation that cannot be applied."""


def read_operations(text: str, fallback: Any) -> list[Operation] | None:
    """Parse a JSON patch, or return None if the text is not one. ``fallback`` is the text parsed as YAML."""
    try:
        json.loads(text)
    except ValueError, RecursionError:
        value = _tree_from_yaml(fallback)
    else:
        value = _parse_json(text)
    if value is None:
        return []
    if isinstance(value, list) and all(item is None or isinstance(item, dict) for item in value):
        return [item or {} for item in value]
    return None


def _tree_from_yaml(value: Any) -> Any:
    """Convert a patch written in YAML to a JSON tree. An explicit null in an operation is kept as a value."""
    if not isinstance(value, list):
        return _to_tree(value)
    return [
        {str(key): _NULL if item is None else _to_tree(item) for key, item in operation.items()}
        if isinstance(operation, dict)
        else _to_tree(operation)
        for operation in value
    ]


def apply(document: Any, operations: list[Operation]) -> Any:
    """Return the patched document. Raises ConfigError for an operation that cannot be applied."""
    result = _to_tree(document)
    for number, operation in enumerate(operations):
        try:
            result = _apply(result, operation)
        except _OperationError as error:
            description = (
                f"{_string_member(operation, 'op') or '(no op)'} {_string_member(operation, 'path') or '(no path)'}"
            )
            detail = f": {error}" if str(error) else ""
            raise ConfigError(f"JSON patch operation {number} ({description}) cannot be applied{detail}") from None
    return _from_tree(result)


def _parse_json(text: str) -> Any:
    """Parse valid JSON into a tree that keeps the original text of each scalar."""
    open_lists: list[list[Any]] = [[]]
    for token in _TOKEN.finditer(text):
        sign, scalar = token["sign"], token["scalar"]
        if scalar:
            open_lists[-1].append(None if scalar == "null" else Scalar(scalar))
        elif sign in "[{":
            open_lists.append([])
        elif sign in "]}":
            parts = open_lists.pop()
            names = map(json.loads, parts[::2]) if sign == "}" else ()
            open_lists[-1].append(dict(zip(names, parts[1::2], strict=True)) if sign == "}" else parts)
    return open_lists[0][0]


def _to_tree(value: Any) -> Any:
    """Convert a value to a JSON tree, with scalars formatted as Go formats them."""
    if isinstance(value, dict):
        return {str(key): _to_tree(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_to_tree(item) for item in value]
    if value is None:
        return None
    if isinstance(value, Argument) and value in YAML_1_1_BOOLEANS:
        return Scalar("true" if YAML_1_1_BOOLEANS[value] else "false")
    if isinstance(value, Verbatim) and isinstance(number := resolve_plain(value)[1], int):
        return Scalar(int(number))
    if isinstance(value, str):
        text = json.dumps(str(value), ensure_ascii=False)
        return Scalar("".join(_ESCAPED.get(char, char) for char in text))
    if isinstance(value, float) and value.is_integer() and abs(value) < _PLAIN_BELOW:
        return Scalar(f"{value:.0f}")
    return Scalar(json.dumps(value))


def _from_tree(tree: Any) -> Any:
    """Convert a JSON tree back to a plain value."""
    if isinstance(tree, dict):
        return {key: _from_tree(item) for key, item in tree.items()}
    if isinstance(tree, list):
        return [_from_tree(item) for item in tree]
    if tree is None:
        return None
    if tree.startswith('"'):
        if _SLASH.search(tree):
            raise ConfigError("JSON patch: a string has an escape that Talos cannot parse; write / without a backslash")
        return json.loads(tree)
    return resolve_plain(str(tree))[1]


def _string_member(operation: Operation, key: str) -> str:
    value = operation.get(key)
    return str(json.loads(value)) if isinstance(value, Scalar) and value.startswith('"') else ""


def _apply(document: Any, operation: Operation) -> Any:
    name = _string_member(operation, "op")
    if name in ("move", "copy"):
        parent, key = _resolve_pointer(document, operation, "from")
        value = _get(parent, key)
        if name == "move":
            _remove(parent, key)
        _add(*_resolve_pointer(document, operation, "path"), deep_copy(value))
    elif name == "replace" and operation.get("path") == '""':
        if not isinstance(operation.get("value"), (dict, list)):
            raise _OperationError("the root can be replaced only by a map or a list")
        return deep_copy(operation["value"])
    elif name == "test" and operation.get("path") == '""':
        _test(document, operation.get("value"))
    elif name in ("add", "replace", "remove", "test"):
        _change(name, *_resolve_pointer(document, operation, "path"), operation.get("value"))
    else:
        raise _OperationError("unknown operation")
    return document


def _change(name: str, parent: Any, key: str, value: Any) -> None:
    if name == "add":
        _add(parent, key, deep_copy(value))
    elif name == "remove":
        _remove(parent, key)
    elif name == "test":
        _test(_get(parent, key), value)
    else:
        _get(parent, key)
        parent[_index(key, len(parent)) if isinstance(parent, list) else key] = deep_copy(value)


def _resolve_pointer(document: Any, operation: Operation, name: str) -> tuple[Any, str]:
    """Resolve a pointer to its parent container and last segment. Anything before the first slash is ignored."""
    value = operation.get(name)
    if not (isinstance(value, Scalar) and value.startswith('"')):
        raise _OperationError(f"{name} must be a string")
    _, *parts = (part.replace("~1", "/").replace("~0", "~") for part in json.loads(value).split("/"))
    if not parts:
        raise _OperationError(f"{name} must start with /")
    for part in parts[:-1]:
        document = _get(document, part)
        if not isinstance(document, (dict, list)):
            raise _OperationError(
                "the path goes through a value that is not a map or a list" if document is not None else ""
            )
    return document, parts[-1]


def _get(parent: Any, key: str) -> Any:
    return parent[_index(key, len(parent))] if isinstance(parent, list) else parent.get(key)


def _index(key: str, length: int) -> int:
    if not re.fullmatch("[-+]?[0-9]+", key, re.ASCII):
        raise _OperationError(f"{key} is not a list index")
    index = int(key)
    if not -length <= index < length:
        raise _OperationError(f"the list has no entry {key}")
    return index + length if index < 0 else index


def _add(parent: Any, key: str, value: Any) -> None:
    if isinstance(parent, dict):
        parent[key] = value
    else:
        parent.insert(len(parent) if key == "-" else _index(key, len(parent) + 1), value)


def _remove(parent: Any, key: str) -> None:
    if isinstance(parent, list):
        del parent[_index(key, len(parent))]
    elif key in parent:
        del parent[key]
    else:
        raise _OperationError


def _test(actual: Any, expected: Any) -> None:
    if not _is_equal(actual, expected):
        raise _OperationError("the value differs from the expected one")


def _is_equal(left: Any, right: Any) -> bool:
    if isinstance(left, list) and isinstance(right, list):
        # Talos's library fails on a null list item.
        is_comparable = len(left) == len(right) and None not in left and None not in right
        return is_comparable and all(map(_is_equal, left, right, strict=False))
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(_is_equal(item, right[key]) for key, item in left.items())
    return type(left) is type(right) and bool(left == right)
