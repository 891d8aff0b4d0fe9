"""Evaluate a disk or link selector against attributes that may be only partly known: True, False or None for unknown.

cel-python has no unknown values. Maps, conversions and ``has`` are always unknown here.
"""

import operator
from collections.abc import Callable, Mapping, Sequence
from typing import Any

lazy import re2

from talos_stacks.core.limits import SELECTOR_STEPS
from talos_stacks.machinery.cel.parser import CelError, Expr, parse_selector
from talos_stacks.machinery.go_formats import matches_glob

UNITS = {
    **{unit: 1024 ** (power + 1) for power, unit in enumerate(("KiB", "MiB", "GiB", "TiB", "PiB", "EiB"))},
    **{unit: 1000 ** (power + 1) for power, unit in enumerate(("kB", "MB", "GB", "TB", "PB", "EB"))},
}


def evaluate(expression: str, **variables: Any) -> bool | None:
    """Return whether a selector matches, or None if that is unknown or takes too many steps.

    A variable is a flag, or a mapping with the fields of a Talos resource. A missing field is unknown. A repeated field
    is a list if it is complete, and a tuple if there may be more items.
    """
    try:
        value = _Evaluation().value_of(parse_selector(expression), variables)
    except CelError:
        return None
    return value if isinstance(value, bool) else None


class _Evaluation:
    """One evaluation, with the steps that it has left."""

    def __init__(self) -> None:
        self._steps = SELECTOR_STEPS

    def value_of(self, node: Expr, variables: Mapping[str, Any]) -> Any:
        """Return None if the value is unknown."""
        self._steps -= 1
        if self._steps < 0:
            raise CelError("too many steps")
        if node.kind == "literal":
            return node.value
        if node.kind == "name":
            return variables.get(node.name, UNITS.get(node.name))
        if node.kind == "macro":
            return self._loop(node, variables)
        return _combine(node, [self.value_of(operand, variables) for operand in node.operands])

    def _loop(self, node: Expr, variables: Mapping[str, Any]) -> Any:
        items = self.value_of(node.operands[0], variables)
        if not isinstance(items, list) or node.name == "map":
            return None
        results = [self.value_of(node.operands[1], {**variables, node.value: item}) for item in items]
        if node.name in ("all", "exists"):
            return _short_circuit(node.name == "exists", results)
        if None in results:
            return None
        matches = [item for item, result in zip(items, results, strict=True) if result]
        return matches if node.name == "filter" else len(matches) == 1


def _combine(node: Expr, values: list[Any]) -> Any:
    if node.kind == "logic":
        return _short_circuit(node.name == "||", values)
    if node.name == "?" and values[0] is not None:
        return values[1] if values[0] else values[2]
    if None in values:
        return None
    if node.kind == "list":
        return None if any(isinstance(value, list) for value in values) else values  # nested lists can grow quickly
    if node.kind == "field":
        return values[0].get(node.name) if isinstance(values[0], Mapping) else None
    function = _FUNCTIONS.get(node.name.removeprefix("."))
    try:
        return function(*values) if function else None
    except TypeError, LookupError, ZeroDivisionError:
        return None


def _short_circuit(decisive: bool, values: list[Any]) -> bool | None:
    """Combine three-valued operands. ``decisive`` is True for ``||`` and False for ``&&``."""
    if any(value is decisive for value in values):
        return decisive
    return None if None in values else not decisive


def _is_in(item: object, items: Sequence[object]) -> bool | None:
    if item in items:
        return True
    return None if items and isinstance(items, tuple) else False


def _arithmetic(compute: Callable[[int, int], int]) -> Callable[[object, object], int | None]:
    """Limit an operator to unsigned integers, for which Python and CEL agree."""

    def apply(left: object, right: object) -> int | None:
        if not (isinstance(left, int) and isinstance(right, int)) or min(left, right) < 0:
            return None
        result = compute(left, right)
        return result if 0 <= result < 1 << 64 else None

    return apply


def _matches(text: object, pattern: object) -> bool | None:
    """Search with RE2, which has Go's syntax and runs in linear time."""
    if not (isinstance(text, str) and isinstance(pattern, str)):
        return None
    options = re2.Options()
    options.log_errors = False
    try:
        return re2.search(pattern, text, options) is not None
    except re2.error:
        return None


_FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "!": operator.not_,
    "in": _is_in,
    "+": _arithmetic(operator.add),
    "--": _arithmetic(operator.sub),
    "*": _arithmetic(operator.mul),
    "/": _arithmetic(operator.floordiv),
    "%": _arithmetic(operator.mod),
    "[]": lambda items, index: items[index] if isinstance(items, list) and index >= 0 else None,
    "size": lambda value: None if isinstance(value, tuple) else len(value),
    "startsWith": str.startswith,
    "endsWith": str.endswith,
    "contains": str.__contains__,
    "matches": _matches,
    "glob": matches_glob,
    "mac": lambda address: bytes.hex(address, ":"),
}
