"""Read resource schemas from an installed, generated Pulumi SDK.

Names come from ``pulumi.getter``, types and required flags from annotations, and tokens and secret flags from the body
of the constructor.

The generated code does not say which fields inside an object are secret. The caller passes those as ``NestedSecrets``:
pairs of a type name and a property. A test compares them with the real plugin's schema.
"""

import ast
import collections.abc
import inspect
import json
import sys
import textwrap
import types
import typing
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from importlib import resources
from typing import Any

import pulumi

from talos_stacks.simulator.fake_providers.schema import ListOf, MapOf, ObjectOf, Property, ResourceSchema, Scalar, Type

NestedSecrets = frozenset[tuple[str, str]]

_SCALARS: Mapping[Any, str] = {str: "string", bool: "boolean", int: "integer", float: "number", Any: "any"}
# Pulumi's ``Input`` has forward references to these. ``_flatten`` drops the union members that use them.
_NAMES = {"Output": pulumi.Output, "T": type(None)}
_UNIONS = (typing.Union, types.UnionType)


def plugin_version(sdk: types.ModuleType) -> str:
    return str(json.loads((resources.files(sdk) / "pulumi-plugin.json").read_text(encoding="utf-8"))["version"])


def resource_schema(resource: type[pulumi.Resource], secrets: NestedSecrets = frozenset()) -> ResourceSchema:
    """Read a schema from a resource class and its ``…Args`` class. Raises TypeError if they are not generated code."""
    args = getattr(sys.modules[resource.__module__], f"{resource.__name__}Args")
    tree = _parse(resource._internal_init)  # type: ignore[attr-defined]
    token = _first_argument(tree, "__init__")
    secret_outputs = _secret_outputs(tree)
    return ResourceSchema(
        token=token,
        inputs=_properties(args, secrets, secret_outputs),
        outputs=_properties(resource, secrets, secret_outputs),
    )


def _properties(cls: type, secrets: NestedSecrets, secret_outputs: frozenset[str]) -> dict[str, Property]:
    properties: dict[str, Property] = {}
    owner = _schema_name(cls)
    for name, prop in _getters(cls):
        names = vars(sys.modules[cls.__module__])
        hint = typing.get_type_hints(prop.fget, globalns=names, localns=_NAMES).get("return", Any)
        properties[name] = Property(
            name,
            _type(hint, secrets),
            required=type(None) not in _flatten(hint),
            secret=name in secret_outputs or (owner, name) in secrets,
        )
    return properties


def _getters(cls: type) -> Iterator[tuple[str, property]]:
    """Yield a generated class's properties by schema name, which ``pulumi.getter`` stores on the function."""
    for value in vars(cls).values():
        if isinstance(value, property):
            name = getattr(value.fget, "_pulumi_name", None)
            if name:
                yield name, value


def _type(hint: Any, secrets: NestedSecrets) -> Type:
    for candidate in _flatten(hint):
        if candidate is type(None) or typing.is_typeddict(candidate):
            continue
        if candidate in _SCALARS:
            return Scalar(_SCALARS[candidate])
        origin, arguments = typing.get_origin(candidate), typing.get_args(candidate)
        if origin is collections.abc.Sequence:
            return ListOf(_type(arguments[0], secrets))
        if origin is collections.abc.Mapping:
            return MapOf(_type(arguments[1], secrets))
        if isinstance(candidate, type):
            return _object(candidate, secrets)
    raise TypeError(f"unsupported annotation in the generated SDK: {hint}")


@cache
def _object(cls: type, secrets: NestedSecrets) -> ObjectOf:
    return ObjectOf(_schema_name(cls), _properties(cls, secrets, frozenset()))


def _flatten(hint: Any) -> tuple[Any, ...]:
    """Return the members of a union, unwrapping ``Input[T]`` and ``Output[T]``."""
    origin = typing.get_origin(hint)
    if origin is pulumi.Output:
        return _flatten(typing.get_args(hint)[0])
    if origin in _UNIONS:
        members: list[Any] = []
        for member in typing.get_args(hint):
            if typing.get_origin(member) not in (pulumi.Output, collections.abc.Awaitable):
                members.extend(_flatten(member))
        return tuple(members)
    return (hint,)


def _schema_name(cls: type) -> str:
    return cls.__name__.removesuffix("Args").removesuffix("Result")


def _parse(function: Callable[..., Any]) -> ast.Module:
    return ast.parse(textwrap.dedent(inspect.getsource(function)))


def _calls(tree: ast.AST, name: str) -> Iterator[ast.Call]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == name:
            yield node


def _first_argument(tree: ast.AST, name: str) -> str:
    for call in _calls(tree, name):
        if call.args and isinstance(call.args[0], ast.Constant) and isinstance(call.args[0].value, str):
            return call.args[0].value
    raise TypeError(f"no type token in the generated code: no call of {name} has a string as its first argument")


def _secret_outputs(tree: ast.AST) -> frozenset[str]:
    for call in _calls(tree, "ResourceOptions"):
        for keyword in call.keywords:
            if keyword.arg == "additional_secret_outputs":
                return frozenset(ast.literal_eval(keyword.value))
    return frozenset()
