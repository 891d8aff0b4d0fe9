"""CEL type inference: unify types, and resolve the overloads of operators and functions.

A type is a name followed by its parameters: ``("list", ("string",))``. In an overload, a capital letter is a type
parameter. A number is a type variable that is not inferred yet, such as the element type of an empty list.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, lru_cache
from itertools import count
from typing import TypeAlias, Union

from talos_stacks.machinery.cel.declarations import MESSAGES, OPTIONAL_FIELDS, Context
from talos_stacks.machinery.releases.versions import Release

Type: TypeAlias = tuple[Union[str, "Type"], ...]
Overload: TypeAlias = tuple[tuple[Type, ...], Type]
DYN: Type = ("dyn",)
BOOL: Type = ("bool",)
_NULLABLE = frozenset(("null", "dyn", "optional", "duration", "timestamp", *MESSAGES))
_TOKEN = re.compile(r"\w+|[(),]")


@lru_cache(maxsize=1024)
def parse_type(text: str) -> Type:
    """Parse a type such as ``map(int, list(A))``."""
    parsed, _ = _parse(_TOKEN.findall(text), 0)
    return parsed


def _parse(tokens: list[str], position: int) -> tuple[Type, int]:
    name, position = tokens[position], position + 1
    parts: list[Type] = []
    if tokens[position : position + 1] == ["("]:
        while tokens[position] != ")":
            part, position = _parse(tokens, position + 1)
            parts.append(part)
        position += 1
    return (name, *parts), position


def format_type(kind: Type) -> str:
    """Format a type for messages."""
    if _is_type_variable(kind):
        return "dyn"
    inner = ", ".join(map(format_type, _parameters(kind)))
    return f"{kind[0]}({inner})" if inner else str(kind[0])


@cache
def variables_of(context: Context) -> Mapping[str, Type]:
    """Return the variables of a context with their types."""
    return {
        name: parse_type(kind) for group in context.names for kind, names in group.items() for name in names.split()
    }


@cache
def fields_of(message: str) -> Mapping[str, Type]:
    """Return the fields of a message with their types."""
    return {name: parse_type(kind) for kind, names in MESSAGES[message].items() for name in names.split()}


@cache
def overloads_of(context: Context) -> Mapping[str, Sequence[Overload]]:
    """Return the overloads of each operator and function in a context."""
    overloads: dict[str, list[Overload]] = {}
    for row in context.functions.strip().splitlines():
        names, _, signatures = row.partition(": ")
        for signature in re.split(r", (?=\()", signatures):
            for name in names.split():
                overloads.setdefault(name, []).append(_signature(signature))
    return overloads


def _signature(text: str) -> Overload:
    arguments, position = _parse(["x", *_TOKEN.findall(text)], 0) if not text.startswith("()") else (("x",), 3)
    rest = _TOKEN.findall(text)[position - 1 :]
    return tuple(_parameters(arguments)), _parse(rest, 0)[0]


class TypeInference:
    """The type inference state for one expression."""

    def __init__(self, context: Context, release: Release) -> None:
        self._context = context
        self._release = release
        self._bindings: dict[Type, Type] = {}
        self._numbers = count()

    def new_variable(self) -> Type:
        """Return a new type variable."""
        return (str(next(self._numbers)),)

    def resolve(self, kind: Type) -> Type:
        """Return a type with all inferred type variables substituted."""
        if kind in self._bindings:
            return self.resolve(self._bindings[kind])
        return (kind[0], *(self.resolve(part) for part in kind[1:] if not isinstance(part, str)))

    def call(self, name: str, arguments: Sequence[Type]) -> Type:
        """Return the result type of an operator or function. Raises ValueError if no overload matches."""
        overloads = overloads_of(self._context).get(name)
        if overloads is None:
            raise ValueError(f"unknown function {name.removeprefix('.')}")
        result_type: Type | None = None
        for parameters, result in overloads:
            saved_bindings = dict(self._bindings)
            type_parameters: dict[str, Type] = {}
            if len(parameters) == len(arguments) and all(
                self.unify(argument, self._instantiate(kind, type_parameters))
                for kind, argument in zip(parameters, arguments, strict=True)
            ):
                candidate = self.resolve(self._instantiate(result, type_parameters))
                result_type = candidate if result_type in (None, candidate) else DYN
            else:
                self._bindings = saved_bindings
        if result_type is None:
            raise ValueError(
                _no_overload_message(name, [format_type(self.resolve(argument)) for argument in arguments])
            )
        return result_type

    def _instantiate(self, kind: Type, type_parameters: dict[str, Type]) -> Type:
        name = kind[0]
        if isinstance(name, str) and len(name) == 1 and name.isupper():
            return type_parameters.setdefault(name, self.new_variable())
        return (name, *(self._instantiate(part, type_parameters) for part in kind[1:] if not isinstance(part, str)))

    def unify(self, left: Type, right: Type) -> bool:
        """Return whether two types are compatible, and bind their type variables accordingly."""
        left, right = self._bindings.get(left, left), self._bindings.get(right, right)
        if left == right:
            return True
        for kind, other in ((right, left), (left, right)):
            if _is_type_variable(kind):
                self._bindings[kind] = other
                return True
        if "dyn" in (left[0], right[0]):
            return True
        if "null" in (left[0], right[0]):
            return {left[0], right[0]} <= _NULLABLE
        if left[0] != right[0] or len(left) != len(right):
            return False
        return left[0] == "type" or all(map(self.unify, _parameters(left), _parameters(right)))

    def common_type(self, kinds: Sequence[Type]) -> Type:
        """Return the common type of the elements of a list or map literal."""
        common = self.new_variable() if not kinds else kinds[0]
        for kind in kinds[1:]:
            common = (
                (common if common[0] == "dyn" else kind if kind[0] == "dyn" else common)
                if self.unify(common, kind)
                else DYN
            )
        return self.resolve(common)

    def field_type(self, target: Type, name: str) -> Type:
        """Return the type of a field. Raises ValueError if the field does not exist."""
        target = self.resolve(target)
        if target[0] == "optional":
            inner = self.field_type(next(_parameters(target)), name)
            return inner if inner[0] == "optional" else ("optional", inner)
        if isinstance(target[0], str) and target[0] in MESSAGES:
            is_present = OPTIONAL_FIELDS.get((target[0], name))
            if name not in fields_of(target[0]) or (is_present and not is_present(self._release)):
                raise ValueError(f"{target[0]} has no field {name}")
            return fields_of(target[0])[name]
        if target[0] == "map":
            return list(_parameters(target))[1]
        if target[0] == "dyn" or _is_type_variable(target):
            return DYN
        raise ValueError(f"{format_type(target)} has no field {name}")

    def iteration_type(self, target: Type) -> Type:
        """Return the type of a macro's iteration variable. Raises ValueError if the target is not iterable."""
        target = self.resolve(target)
        if target[0] in ("list", "map"):
            return next(_parameters(target))
        if target[0] == "dyn" or _is_type_variable(target):
            return DYN
        raise ValueError(f"{format_type(target)} is not iterable")


def _is_type_variable(kind: Type) -> bool:
    return isinstance(kind[0], str) and kind[0].isdecimal()


def _parameters(kind: Type) -> Iterator[Type]:
    return (part for part in kind[1:] if not isinstance(part, str))


def _no_overload_message(name: str, arguments: list[str]) -> str:
    symbol = {"--": "-"}.get(name, name)
    if name == "?":
        return f"invalid conditional: {arguments[0]} ? {arguments[1]} : {arguments[2]}"
    if name.startswith("["):
        return f"{arguments[0]} cannot be indexed by {arguments[1]}"
    if name.startswith("."):
        return f"{arguments[0]} has no method {name[1:]}({', '.join(arguments[1:])})"
    if name.isalpha() and name != "in":
        return f"{name} does not accept ({', '.join(arguments)})"
    terms = [arguments[0], symbol, arguments[1]] if len(arguments) > 1 else [symbol, *arguments]
    return f"{' '.join(terms)} is not defined"
