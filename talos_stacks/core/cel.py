"""CEL expressions on Kubernetes objects. The library loads slowly, so import this module only where it is needed."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import Any, override

import celpy
from celpy.celparser import CELParseError
from celpy.celtypes import BoolType
from celpy.evaluation import CELEvalError, CELSyntaxError, CELUnsupportedError, Evaluator, base_functions
from lark import Token, Tree

from talos_stacks.core.limits import CEL_LENGTH, CEL_LOOPS, HEALTH_CHECK_STEPS
from talos_stacks.core.secrets.masking import mask

VARIABLES = ("apiVersion", "kind", "metadata", "spec", "status", "data", "object")
"""The top-level fields of the object, as in Flux, and the whole object, as in tuppr."""
_LOOPS = frozenset({"all", "exists", "exists_one", "filter", "map"})
_FUNCTIONS = frozenset({*base_functions, *_LOOPS, "has", "dyn"})
_MAX_VALUE = 200  # characters
_MAX_DEPTH = 250
"""Levels of the syntax tree, about ten for each parenthesis. The library evaluates them recursively."""
_STRING_OR_COMMENT = re.compile(
    r"""//[^\n]*|("{3}|'{3})(?:\\.|[^\\])*?\1|(["'])(?!\2\2)(?:\\[^\n]|[^\\\n])*?\2|(?P<unclosed>["'])""", re.DOTALL
)
_NOT_BOOLEAN = frozenset(
    {"size", "int", "uint", "double", "string", "bytes", "duration", "timestamp", "type", "map", "filter"}
)
"""The functions and macros that never return a boolean."""


class ExpressionError(Exception):
    """An expression that is invalid, or that cannot be evaluated on an object."""


class LimitError(ExpressionError):
    """An expression that is too long, too deep or too costly."""


class _MeteredEvaluator(Evaluator):
    """Counts the steps of one evaluation, together with the evaluators of its macros."""

    steps: Iterator[int]

    @override
    def sub_evaluator(self, ast: Tree[Token]) -> Evaluator:
        evaluator = _MeteredEvaluator(ast, self.activation)
        evaluator.steps = self.steps
        return evaluator

    @override
    def visit_children(self, tree: Tree[Token]) -> list[Any]:
        self._step()
        values = super().visit_children(tree)
        if tree.data == "exprlist" or (len(values) > 1 and tree.data != "member_index"):
            self._step_through(values)
        return values

    @override
    def member_dot_arg(self, tree: Tree[Token]) -> Any:
        """Stop ``all`` and ``exists`` at the deciding item. The library also doubles its message with each error."""
        if tree.children[1] not in ("all", "exists"):
            return super().member_dot_arg(tree)
        items = self.visit(_subtrees(tree)[0])
        if isinstance(items, CELEvalError):
            return items
        return _short_circuit(tree.children[1] == "exists", map(self.build_ss_macro_eval(tree), items))

    def _step_through(self, operand: Any) -> None:
        """Charge for the size of an operand, because a few operations can build a huge value."""
        self._step()
        if isinstance(operand, str | bytes):
            for _ in range(len(operand) // 100):
                self._step()
        elif isinstance(operand, list | dict):
            for item in operand.values() if isinstance(operand, dict) else operand:
                self._step_through(item)

    def _step(self) -> None:
        if next(self.steps, None) is None:
            raise LimitError(f"it takes more than {HEALTH_CHECK_STEPS:,} steps")


def _short_circuit(decisive: bool, values: Iterable[Any]) -> Any:
    """Combine operands as CEL does: a decisive one outweighs errors. ``decisive`` is True for ``||``."""
    result: Any = BoolType(not decisive)
    for value in values:
        if not isinstance(value, bool | BoolType):
            result = value if isinstance(value, CELEvalError) else CELEvalError("an operand is not a boolean")
        elif bool(value) == decisive:
            return BoolType(decisive)
    return result


_LOGIC: dict[str, Any] = {
    "_||_": lambda *operands: _short_circuit(True, operands),
    "_&&_": lambda *operands: _short_circuit(False, operands),
}


@cache
def _environment() -> celpy.Environment:
    return celpy.Environment()


class Expression:
    def __init__(self, text: str) -> None:
        """Raises ExpressionError for a syntax error, an unknown name or an exceeded limit."""
        if len(text) > CEL_LENGTH:
            raise LimitError(f"it is longer than {CEL_LENGTH:,} characters")
        # The library takes exponential time to reject an unclosed string.
        if any(match["unclosed"] for match in _STRING_OR_COMMENT.finditer(text)):
            raise ExpressionError("syntax error: a string has no closing quote")
        try:
            self._tree: Tree[Token] = _environment().compile(text)
        except CELParseError as error:
            line = f"line {error.line}, " if "\n" in text.strip() else ""
            raise ExpressionError(f"syntax error at {line}column {error.column}") from None
        if _depth(self._tree) > _MAX_DEPTH:
            raise LimitError("it is nested too deeply")
        if _nested_loops(self._tree) > CEL_LOOPS:
            raise LimitError(f"it nests more than {CEL_LOOPS} loops")
        if problem := next(_unknown_names(self._tree, frozenset(VARIABLES)), None):
            raise ExpressionError(problem)
        self._program = _environment().program(self._tree, _LOGIC)

    def check_cost(self) -> None:
        """Raise LimitError if the expression takes too many steps even for an empty object."""
        try:
            self.evaluate({})
        except LimitError:
            raise
        except ExpressionError:  # the object lacks the fields
            return

    @property
    def is_constant(self) -> bool:
        return not any(node.children[0] in VARIABLES for node in self._tree.find_data("ident"))

    @property
    def can_be_true(self) -> bool:
        """False if the outermost operation shows that the result is no boolean."""
        return _can_be_true(self._tree)

    def evaluate(self, obj: Mapping[str, Any]) -> Any:
        """Return the result for an object. A CEL boolean is returned as a bool. Raises ExpressionError."""
        evaluator = _MeteredEvaluator(self._tree, self._program.new_activation())
        evaluator.steps = iter(range(HEALTH_CHECK_STEPS))
        try:
            result = evaluator.evaluate({name: celpy.json_to_cel(value) for name, value in _variables(obj).items()})
        except (CELEvalError, CELSyntaxError, CELUnsupportedError) as error:
            # The library appends all variables to some messages.
            raise ExpressionError(mask(str(error.args[0])).partition(" (in activation")[0][:_MAX_VALUE]) from None
        except (TypeError, ValueError, RecursionError) as error:  # for example a loop over null
            raise ExpressionError(mask(str(error))[:_MAX_VALUE]) from None
        return bool(result) if isinstance(result, BoolType) else result

    def describe_inputs(self, obj: Mapping[str, Any]) -> str:
        """Describe the fields that the expression reads, such as ``status.phase is "Pending"``."""
        return ", ".join(_describe(path, _variables(obj)) for path in dict.fromkeys(_fields(self._tree)))


def _variables(obj: Mapping[str, Any]) -> dict[str, Any]:
    return {**{name: obj.get(name, {}) for name in VARIABLES}, "object": obj}


def _subtrees(tree: Tree[Token]) -> list[Tree[Token]]:
    return [child for child in tree.children if isinstance(child, Tree)]


def _depth(tree: Tree[Token]) -> int:
    depth, level = 0, [tree]
    while level:
        depth, level = depth + 1, [child for node in level for child in _subtrees(node)]
    return depth


def _nested_loops(tree: Tree[Token]) -> int:
    inner = [_nested_loops(child) for child in _subtrees(tree)]
    if tree.data == "member_dot_arg" and tree.children[1] in _LOOPS:
        inner[-1] += 1
    return max(inner, default=0)


def _can_be_true(tree: Tree[Token]) -> bool:
    name, children = _name(tree), _subtrees(tree)
    if tree.data in ("literal", "ident", "list_lit", "map_lit"):  # no variable is a boolean
        return name == "true"
    if tree.data in ("ident_arg", "member_dot_arg"):
        return name not in _NOT_BOOLEAN
    if len(tree.children) == len(children) == 1:
        return _can_be_true(children[0])
    if tree.data == "expr":  # a conditional
        return any(map(_can_be_true, children[1:]))
    if tree.data == "unary":
        return children[0].data == "unary_not"
    return tree.data not in ("addition", "multiplication")


def _name(tree: Tree[Token]) -> str:
    return next((str(child) for child in tree.children if isinstance(child, Token)), "")


def _unknown_names(tree: Tree[Token], variables: frozenset[str]) -> Iterator[str]:
    name, children = _name(tree), _subtrees(tree)
    if tree.data == "ident" and name not in variables and name not in base_functions:  # those include the types
        yield f"unknown variable {name}"
    if tree.data in ("ident_arg", "member_dot_arg") and name not in _FUNCTIONS:
        yield f"unknown function {name}"
    if tree.data == "ident_arg" and not children:
        yield f"{name} needs an argument"
    if tree.data == "member_dot_arg" and name in _LOOPS:
        arguments = _subtrees(children[1]) if len(children) > 1 else []
        if len(arguments) != 2 or len(loop := _path(arguments[0])) != 1:
            hint = ", so put a condition into filter() before it" if (name, len(arguments)) == ("map", 3) else ""
            yield f"{name} takes a variable name and an expression{hint}"
            return
        yield from _unknown_names(arguments[1], variables.union(loop))
        children = children[:1]
    for child in children:
        yield from _unknown_names(child, variables)


def _path(tree: Tree[Token]) -> tuple[str, ...]:
    """Return the names in a selection such as ``status.phase``, or nothing for any other expression."""
    first = next(iter(tree.children), None)
    if tree.data == "ident":
        return (str(first),)
    if not isinstance(first, Tree):
        return ()
    if tree.data == "member_dot" and (parent := _path(first)):
        return (*parent, str(tree.children[1]))
    return _path(first) if len(tree.children) == 1 else ()


def _fields(tree: Tree[Token]) -> Iterator[tuple[str, ...]]:
    if not (path := _path(tree)):
        for child in _subtrees(tree):
            yield from _fields(child)
    elif len(path) > 1 and path[0] in VARIABLES:
        yield path


def _describe(path: tuple[str, ...], value: Any) -> str:
    for name in path:
        if not isinstance(value, Mapping) or name not in value:
            return f"{'.'.join(path)} is missing"
        value = value[name]
    if path[-1] == "conditions" and isinstance(value, list):
        value = {item.get("type"): item.get("status") for item in value if isinstance(item, Mapping)}
    return f"{'.'.join(path)} is {mask(json.dumps(value))[:_MAX_VALUE]}"
