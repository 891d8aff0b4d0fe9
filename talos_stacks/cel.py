"""CEL expressions on Kubernetes objects. The library loads slowly, so import this module only where it is needed."""

import json
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

import celpy
from celpy.celparser import CELParseError
from celpy.evaluation import CELEvalError, CELSyntaxError, CELUnsupportedError, base_functions
from lark import Token, Tree

VARIABLES = ("apiVersion", "kind", "metadata", "spec", "status", "data", "object")
"""The top-level fields of the object, as in Flux, and the whole object, as in tuppr."""
_LOOPS = frozenset({"all", "exists", "exists_one", "filter", "map"})
_FUNCTIONS = frozenset({*base_functions, *_LOOPS, "has", "dyn"})
_MAX_VALUE = 200  # characters
_MAX_DEPTH = 250
"""Levels of the syntax tree, about ten for each parenthesis. The library evaluates them recursively."""


class ExpressionError(Exception):
    """An expression that is invalid, or that cannot be evaluated on an object."""


@cache
def _environment() -> celpy.Environment:
    return celpy.Environment()


class Expression:
    """A parsed expression."""

    def __init__(self, text: str) -> None:
        """Raises ExpressionError for a syntax error, an unknown variable or an unknown function."""
        try:
            self._tree: Tree[Token] = _environment().compile(text)
        except CELParseError as error:
            line = f"line {error.line}, " if "\n" in text.strip() else ""
            raise ExpressionError(f"syntax error at {line}column {error.column}") from None
        if _depth(self._tree) > _MAX_DEPTH:
            raise ExpressionError("it is nested too deeply")
        if problem := next(_unknown_names(self._tree, frozenset(VARIABLES)), None):
            raise ExpressionError(problem)
        self._program = _environment().program(self._tree)

    @property
    def is_constant(self) -> bool:
        """Whether the expression reads nothing from the object."""
        return not any(node.children[0] in VARIABLES for node in self._tree.find_data("ident"))

    def evaluate(self, obj: Mapping[str, Any]) -> Any:
        """Return the result for an object. A CEL boolean is returned as a bool. Raises ExpressionError."""
        try:
            result = self._program.evaluate({name: celpy.json_to_cel(value) for name, value in _variables(obj).items()})
        except (CELEvalError, CELSyntaxError, CELUnsupportedError) as error:
            # The library appends all variables to some messages.
            raise ExpressionError(str(error.args[0]).partition(" (in activation")[0][:_MAX_VALUE]) from None
        except (TypeError, ValueError, RecursionError) as error:  # for example a loop over null
            raise ExpressionError(str(error)[:_MAX_VALUE]) from None
        return bool(result) if isinstance(result, celpy.celtypes.BoolType) else result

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


def _unknown_names(tree: Tree[Token], variables: frozenset[str]) -> Iterator[str]:
    name = next((str(child) for child in tree.children if isinstance(child, Token)), "")
    children = _subtrees(tree)
    if tree.data == "ident" and name not in variables and name not in base_functions:  # those include the types
        yield f"unknown variable {name}"
    if tree.data in ("ident_arg", "member_dot_arg") and name not in _FUNCTIONS:
        yield f"unknown function {name}"
    if tree.data == "ident_arg" and not children:
        yield f"{name} needs an argument"
    if tree.data == "member_dot_arg" and name in _LOOPS:
        arguments = _subtrees(children[1]) if len(children) > 1 else []
        if len(arguments) != 2 or len(loop := _path(arguments[0])) != 1:
            yield f"{name} takes a variable name and an expression"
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
    return f"{'.'.join(path)} is {json.dumps(value)[:_MAX_VALUE]}"
