"""Template filters and tests. Jinja's are used if they only inspect values, and replaced if their output can grow."""

import json
import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import Enum
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from jinja2 import pass_context
from jinja2.filters import FILTERS as JINJA_FILTERS
from jinja2.filters import make_attrgetter
from jinja2.runtime import Undefined
from jinja2.tests import TESTS as JINJA_TESTS
from jinja2.utils import _PassArg

from talos_stacks.machineconfig.placeholder import increment_quote_depth
from talos_stacks.machineconfig.templates.allowed_syntax import EACH, JOINED, SIZED
from talos_stacks.machineconfig.templates.limits import (
    MeteredContext,
    TemplateRejectedError,
    check_arithmetic,
    in_order,
)

_STANDARD_FILTERS = """abs capitalize count d default first float int items last length list lower map max min reject
    rejectattr reverse select selectattr title trim unique upper"""
_SORTING_FILTERS = "dictsort sort"
_TESTS = """!= < <= == > >= boolean defined divisibleby eq equalto even false float ge greaterthan gt in integer
    iterable le lessthan lower lt mapping ne none number odd sequence string true undefined upper"""
_SECRET_SAFE = frozenset(("d", "default", "defined", "flow", "indent", "string", "tojson", "undefined"))
"""Filters and tests that do not depend on a string's content, and so may be used on secrets."""
_SECRET_SAFE_ON_LISTS = frozenset(("first", "join", "last", "list"))
"""Filters that may be used on a list of secrets, but not on the characters of one."""
_MAX_INDENT = 1000
"""The maximum indentation, in characters."""
_MAX_PRECISION = 15
_COLLECTIONS = (list, tuple, set, frozenset, Mapping)
_AS_JSON = json.JSONEncoder(ensure_ascii=False)
_COMPARISONS = 20
"""An upper bound on how often sorting reads each item, for the largest possible list."""


def require_scalar(value: object) -> object:
    """Return a value for output in ``{{ }}``. Only values with one obvious text form are allowed."""
    if type(value) is str:
        return value
    if isinstance(value, Undefined):
        return str(value)  # raises
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | float):  # these inherit object.__str__, so the test below would reject them
        return value
    if value is None:
        raise TemplateRejectedError("has no value", "guard it with {% if %}, or set the value in the stack file")
    if isinstance(value, _COLLECTIONS):
        raise TemplateRejectedError("is a list or a map", "use | flow, or loop over it")
    if callable(value) or hasattr(type(value), "model_fields") or type(value).__str__ is object.__str__:
        raise TemplateRejectedError("has no text form", "use one of its attributes")
    return value


@pass_context
def finalize_output(context: MeteredContext, value: object) -> object:
    shown = require_scalar(value)
    context.charge(shown, reads=False)
    return shown


def flow(value: object) -> str:
    """Format a value as flow-style YAML (JSON, with every string quoted). Use it for lists, maps and free text."""
    if isinstance(value, Undefined):
        str(value)  # raises
    return increment_quote_depth(_AS_JSON.encode(_plain(value)))


def _plain(value: Any) -> object:
    if type(value) is str:
        return value
    if isinstance(value, Mapping):
        return {str(key): _plain(item) for key, item in value.items()}
    if isinstance(value, Iterable) and not isinstance(value, str | IPv4Network | IPv6Network):
        return [_plain(item) for item in in_order(value)]
    if value is None or (isinstance(value, bool | int | float | str) and not isinstance(value, Enum)):
        return value
    return str(require_scalar(value))


@pass_context
def _each(context: MeteredContext, value: Any, weight: int) -> Any:
    return context.loop_items(value, weight)


@pass_context
def _sized(context: MeteredContext, value: Any) -> Any:
    context.charge(value)
    return value


@pass_context
def _joined(context: MeteredContext, values: Iterable[object]) -> str:
    texts = [str(require_scalar(value)) for value in values]
    context.charge(*texts, reads=False)
    return "".join(texts)


@pass_context
def _join(context: MeteredContext, value: Iterable[object], d: str = "", attribute: str | int | None = None) -> str:
    get = make_attrgetter(context.environment, attribute) if attribute is not None else None
    texts = [str(require_scalar(get(item) if get else item)) for item in value]
    context.charge(*texts, steps=len(texts) * len(str(d)), reads=False)
    return str(d).join(texts)


@pass_context
def _replace(context: MeteredContext, s: object, old: str, new: str, count: int = -1) -> str:
    text = str(require_scalar(s))
    context.charge(steps=text.count(str(old)) * len(str(new)))
    return text.replace(str(old), str(new), count)


@pass_context
def _indent(context: MeteredContext, s: object, width: int | str = 4, first: bool = False, blank: bool = False) -> str:
    """Prefix each line with spaces or a string. ``first`` and ``blank`` include the first line and blank lines."""
    space = " " * min(width, _MAX_INDENT + 1) if isinstance(width, int) else str(width)
    if len(space) > _MAX_INDENT:
        raise TemplateRejectedError("indents too far", f"indent by at most {_MAX_INDENT}")
    lines = str(require_scalar(s)).splitlines() or [""]
    context.charge(steps=len(lines) * (1 + len(space)))
    start = space if first else ""
    return start + "\n".join(
        line if index == 0 or not (line or blank) else space + line for index, line in enumerate(lines)
    )


def _round(value: float, precision: int = 0, method: str = "common") -> float:
    """Round a number to ``precision`` digits: to the nearest (common), up (ceil) or down (floor)."""
    if abs(precision) > _MAX_PRECISION:
        raise TemplateRejectedError("rounds to too many digits", f"use at most {_MAX_PRECISION}")
    rounding: dict[str, Callable[[float], float]] = {"ceil": math.ceil, "floor": math.floor}
    if method == "common":
        return round(value, precision)
    return float(rounding[method](value * 10**precision) / 10**precision)


@pass_context
def _sum(context: MeteredContext, value: Iterable[Any], attribute: str | int | None = None, start: float = 0) -> float:
    get = make_attrgetter(context.environment, attribute) if attribute is not None else None
    total = start
    for item in value:
        number = get(item) if get else item
        check_arithmetic("*", number, 1)
        total += number if isinstance(number, int | float) else require_scalar(None)  # type: ignore[operator]
    return total


def _string(value: object) -> str:
    return str(require_scalar(value))


_LEADING_ARGUMENTS: dict[_PassArg | None, Callable[[MeteredContext], tuple[object, ...]]] = {
    None: lambda context: (),
    _PassArg.context: lambda context: (context,),
    _PassArg.eval_context: lambda context: (context.eval_ctx,),
    _PassArg.environment: lambda context: (context.environment,),
}
"""The arguments that Jinja passes to a filter before the value."""


def _counted(name: str, function: Callable[..., Any], passes: int = 1) -> Callable[..., Any]:
    """Wrap a filter or test so that it is charged for what it reads, and returns a list instead of a generator."""
    before = _LEADING_ARGUMENTS[_PassArg.from_obj(function)]

    @pass_context
    def call(context: MeteredContext, value: Any = None, *arguments: Any, **kwargs: Any) -> Any:
        reads = name not in _SECRET_SAFE and (name not in _SECRET_SAFE_ON_LISTS or isinstance(value, str))
        context.charge(*[value] * passes, *arguments, *kwargs.values(), reads=reads)
        if isinstance(value, set | frozenset):
            value = list(in_order(value))
        result = function(*before(context), value, *arguments, **kwargs)
        if isinstance(result, Iterator):
            return context.loop_items(result)
        context.charge(result, reads=False)
        return result

    return call


_CUSTOM_FILTERS: dict[str, Any] = {
    "flow": flow,
    "indent": _indent,
    "join": _join,
    "replace": _replace,
    "round": _round,
    "string": _string,
    "sum": _sum,
    "tojson": flow,
}
_JINJA_FILTERS: dict[str, Any] = {**JINJA_FILTERS}
FILTERS: dict[str, Any] = {
    **{name: _counted(name, _JINJA_FILTERS[name]) for name in _STANDARD_FILTERS.split()},
    **{name: _counted(name, _JINJA_FILTERS[name], _COMPARISONS) for name in _SORTING_FILTERS.split()},
    **{name: _counted(name, function) for name, function in _CUSTOM_FILTERS.items()},
}
COUNTING: dict[str, Any] = {EACH: _each, SIZED: _sized, JOINED: _joined}
_JINJA_TESTS: dict[str, Any] = {**JINJA_TESTS}
TESTS: dict[str, Any] = {name: _counted(name, _JINJA_TESTS[name]) for name in _TESTS.split()}
