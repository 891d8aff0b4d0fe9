"""Evaluate a disk or link selector against attributes that may be only partly known: True, False or None for unknown.

Talos's CEL expressions are parsed as Python, which has the same operators apart from a few tokens. Only the constructs
that distinguish devices are evaluated: comparisons, sizes, lists, string tests, and boolean combinations of them.
Everything else is unknown.
"""

import ast
import operator
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from talos_stacks.machinery.cel.lexer import CelError, tokenize
from talos_stacks.machinery.go_formats import matches_glob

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
    "glob": matches_glob,
}


def evaluate(expression: str, **variables: Any) -> bool | None:
    """Return whether a selector matches, or None if that is unknown.

    A variable is a flag, or a mapping with the fields of a Talos resource. A missing field is unknown. A repeated field
    is a list if it is complete, and a tuple if there may be more items.
    """
    tree = parse_expression(expression)
    try:
        value = _evaluate(tree, variables) if tree else None
    except (TypeError, RecursionError):
        return None
    return value if isinstance(value, bool) else None


@lru_cache(maxsize=256)
def parse_expression(expression: str) -> ast.expr | None:
    """Parse an expression as Python. Return None if it cannot be parsed."""
    try:
        words = [
            _PYTHON_TOKENS.get(text, text.rstrip("uU") if kind == "uint" else text)
            for kind, text in tokenize(expression)
        ]
        return ast.parse(" ".join(words), mode="eval").body
    except (CelError, SyntaxError, ValueError, RecursionError, MemoryError):
        return None


def _evaluate(node: ast.expr, variables: Mapping[str, Any]) -> Any:
    """Evaluate a subexpression. Return None if its value is unknown."""
    match node:
        case ast.Constant(bool() | int() | float() | str() as value):
            return value
        case ast.Name(name):
            return variables.get(name, _UNITS.get(name))
        case ast.Attribute(owner, name):
            fields = _evaluate(owner, variables)
            return fields.get(name) if isinstance(fields, Mapping) else None
        case ast.List(items):
            values = [_evaluate(item, variables) for item in items]
            return None if None in values else values
        case ast.UnaryOp(ast.Invert(), operand):
            value = _evaluate(operand, variables)
            return None if value is None else not value
        case ast.BoolOp(op, parts):
            return _short_circuit(isinstance(op, ast.Or), [_evaluate(part, variables) for part in parts])
        case ast.Compare(left, [op], [right]) | ast.BinOp(left, op, right):
            return _apply_operator(op, _evaluate(left, variables), _evaluate(right, variables))
    return _call(node, variables)


def _call(node: ast.expr, variables: Mapping[str, Any]) -> Any:
    match node:
        case ast.Call(ast.Name("mac"), [argument]):
            address = _evaluate(argument, variables)
            return address.hex(":") if isinstance(address, bytes) else None
        case ast.Call(ast.Attribute(receiver, "exists"), [ast.Name(name), test]):
            if isinstance(items := _evaluate(receiver, variables), list):
                return _short_circuit(True, [_evaluate(test, {**variables, name: item}) for item in items])
        case ast.Call(ast.Attribute(receiver, name), [argument]) | ast.Call(ast.Name(name), [receiver, argument]) if (
            name in _METHODS
        ):
            text, part = _evaluate(receiver, variables), _evaluate(argument, variables)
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
        return True if left in right else None if right and isinstance(right, tuple) else False
    compute = _OPERATORS.get(type(sign))
    return compute(left, right) if compute else None
