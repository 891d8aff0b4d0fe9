"""Evaluate a disk selector against a disk whose attributes are only partly known: True, False or None for unknown.

Talos's CEL expressions are parsed as Python, which has the same operators apart from a few tokens. Only the constructs
that distinguish disks are evaluated: comparisons, sizes, symlink lists, string prefixes and suffixes, and boolean
combinations of them. Everything else is unknown.
"""

import ast
import operator
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from talos_stacks.machinery.cel.lexer import CelError, tokenize

_PYTHON_TOKENS = {"&&": "and", "||": "or", "!": "~", "true": "True", "false": "False"}
"""The Python equivalents of CEL tokens. ``~`` has the same precedence as ``!``."""
_OPERATORS: Mapping[type[ast.AST], Callable[[Any, Any], Any]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
}
_UNITS = {
    **{unit: 1024 ** (power + 1) for power, unit in enumerate(("KiB", "MiB", "GiB", "TiB", "PiB", "EiB"))},
    **{unit: 1000 ** (power + 1) for power, unit in enumerate(("kB", "MB", "GB", "TB", "PB", "EB"))},
}
_METHODS: Mapping[str, Callable[[str, str], bool]] = {
    "startsWith": str.startswith,
    "endsWith": str.endswith,
    "contains": str.__contains__,
}
SYSTEM_DISK = "system_disk"
IDENTIFYING = ("serial", "wwid", "uuid", "bus_path")
_NO_DISK = "\0"
"""A serial number that no disk has."""
Disk = Mapping[str, Any]
"""Disk attributes by name, including ``system_disk``. ``symlinks`` holds the known links, and there may be more."""


def evaluate_selector(expression: str, disk: Disk) -> bool | None:
    """Return whether a disk matches, or None if that is unknown."""
    tree = _parse(expression)
    try:
        value = _evaluate(tree, disk) if tree else None
    except (TypeError, RecursionError):
        return None
    return value if isinstance(value, bool) else None


def surely_matches(expression: str, disk: Disk) -> bool:
    """Return whether a disk certainly matches, or is the disk that the expression identifies."""
    value, required = evaluate_selector(expression, disk), required_attributes(expression)
    is_identified = any(
        required.get(key) is not None and required.get(key) == disk.get(key) for key in (*IDENTIFYING, "symlinks")
    )
    return bool(value) or (value is None and is_identified)


def is_unique_selector(expression: str) -> bool:
    """Return whether the expression requires a specific serial number, ID, bus path or symlink."""
    return evaluate_selector(expression, {**dict.fromkeys(IDENTIFYING, _NO_DISK), "symlinks": ()}) is False


def mentions(expression: str, name: str) -> bool:
    """Return whether an expression uses an identifier."""
    try:
        return ("name", name) in tokenize(expression)
    except CelError:
        return False


def required_attributes(expression: str) -> Disk:
    """Return the attributes that an expression compares with a string, which describe its intended disk."""
    attributes: dict[str, Any] = {}
    for node in ast.walk(_parse(expression) or ast.Constant(None)):
        match node:
            case ast.Compare(ast.Attribute(ast.Name("disk"), name), [ast.Eq()], [ast.Constant(str(text))]):
                attributes.setdefault(name, text)
            case ast.Compare(ast.Constant(str(text)), [ast.In()], [ast.Attribute(ast.Name("disk"), "symlinks")]):
                attributes.setdefault("symlinks", (text,))
    return attributes


@lru_cache(maxsize=256)
def _parse(expression: str) -> ast.expr | None:
    """Parse an expression as Python. Return None if it cannot be parsed."""
    try:
        words = [
            _PYTHON_TOKENS.get(text, text.rstrip("uU") if kind == "uint" else text)
            for kind, text in tokenize(expression)
        ]
        return ast.parse(" ".join(words), mode="eval").body
    except (CelError, SyntaxError, ValueError, RecursionError, MemoryError):
        return None


def _evaluate(node: ast.expr, disk: Disk) -> Any:
    """Evaluate a subexpression. Return None if its value is unknown."""
    match node:
        case ast.Constant(bool() | int() | float() | str() as value):
            return value
        case ast.Name(name):
            return disk.get(name) if name == SYSTEM_DISK else _UNITS.get(name)
        case ast.Attribute(ast.Name("disk"), name):
            return disk.get(name)
        case ast.List(items):
            values = [_evaluate(item, disk) for item in items]
            return None if None in values else tuple(values)
        case ast.UnaryOp(ast.Invert(), operand):
            value = _evaluate(operand, disk)
            return None if value is None else not value
        case ast.BoolOp(op, parts):
            return _short_circuit(isinstance(op, ast.Or), [_evaluate(part, disk) for part in parts])
        case ast.Compare(left, [op], [right]) | ast.BinOp(left, op, right):
            return _apply_operator(op, _evaluate(left, disk), _evaluate(right, disk))
        case ast.Call(ast.Attribute(receiver, name), [argument]) if name in _METHODS:
            text, part = _evaluate(receiver, disk), _evaluate(argument, disk)
            return _METHODS[name](text, part) if isinstance(text, str) and isinstance(part, str) else None
    return None


def _short_circuit(decisive: bool, values: list[Any]) -> bool | None:
    """Combine three-valued operands. ``decisive`` is True for ``||`` and False for ``&&``."""
    if any(value is decisive for value in values):
        return decisive
    return None if None in values else not decisive


def _apply_operator(sign: ast.AST, left: Any, right: Any) -> Any:
    if left is None or right is None:
        return None
    if isinstance(sign, ast.operator) and not (isinstance(left, int | float) and isinstance(right, int | float)):
        return None
    if isinstance(sign, ast.In):
        return True if left in right else None if right else False
    compute = _OPERATORS.get(type(sign))
    return compute(left, right) if compute else None
