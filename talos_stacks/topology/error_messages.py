"""Convert pydantic errors to findings. Pydantic's own wording is never shown to users."""

import json
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from pydantic import BaseModel
from pydantic_core import ErrorDetails

from talos_stacks.core.trees import walk
from talos_stacks.findings import NOTHING, Finding, Path, join_names, nearest, show
from talos_stacks.machinery.yaml.composer import separator_hint
from talos_stacks.topology.hints import current_name, key_hint, missing_key_hint, node_key_for, number_hint, value_hint
from talos_stacks.topology.introspection import example_of, field_at, keys_at
lazy from talos_stacks.topology.stackfile.syntax import EXTENDS

_OPTIONAL = ", or remove the key"
_INTEGER_ERRORS = ("int_type", "int_parsing_size", "int_from_float")
_Parts = tuple[object, str, str]
"""The value to show, the message and the hint."""


def is_consequence(error: ErrorDetails) -> bool:
    """Return whether an error is only a consequence of another one."""
    if error["type"] == "too_short":  # pydantic does not count invalid entries
        return bool(len(error["input"]) >= error["ctx"]["min_length"])
    return error["type"] in ("consequence", "default_factory_not_called")


def to_finding(error: ErrorDetails, loc: Path, model: type[BaseModel], sibling_keys: Collection[str] = ()) -> Finding:
    """Convert an error at ``loc`` in the stack file. ``sibling_keys`` holds the other keys of the same mapping."""
    kind, value, context = error["type"], error["input"], error.get("ctx", {})
    is_explained = context.get("message") == "is empty"
    if (
        value is None
        and not is_explained
        and kind in ("refused", "unknown_choice", "bool_type", "int_type", "literal_error")
    ):
        value, message, hint = _empty(loc, model)
    elif kind == "refused":
        value, message, hint = NOTHING if context["hidden"] else value, context["message"], context["hint"]
    elif kind == "unknown_choice":
        return unknown_choice(loc, value, context["noun"], context["choices"])
    elif kind == "literal_error":
        return _invalid_literal(loc, value, context["expected"])
    elif kind == "missing":
        value, message, hint = _missing(loc, model, error["input"])
    elif kind in ("extra_forbidden", "invalid_key"):
        value, message, hint = _unknown_key(loc, model, sibling_keys)
    else:
        value, message, hint = _type_or_range_error(kind, value, context)
        if kind in _INTEGER_ERRORS and isinstance(value, str):
            hint = number_hint(loc[-1], value) or hint
        hint = separator_hint(error["input"]) or hint
        field = field_at(model, loc)
        if not loc or (field is not None and field.is_required()):
            hint = hint.removesuffix(_OPTIONAL)
    return Finding.at(loc, value, message, value_hint(loc, hint))


def unknown_choice(loc: Path, value: object, noun: str, choices: Sequence[str]) -> Finding:
    """Report a value that is not one of ``choices``, and suggest the most similar one."""
    suggestion = nearest(value, choices) if isinstance(value, str) else ""
    start = f'did you mean "{suggestion}"? Valid' if suggestion else "valid"
    hint = value_hint(loc, f"{start} {noun}s: {', '.join(choices)}")
    finding = Finding.at(loc, value, f"is not a valid {noun}", hint)
    # Quote the value only if it is shown as it is, and not shortened, escaped or hidden.
    return replace(finding, message=f'unknown {noun} "{value}"') if show(value) == value else finding


def _type_or_range_error(kind: str, value: object, context: Mapping[str, Any]) -> _Parts:
    """Describe a value of the wrong type or size."""
    shown = NOTHING if isinstance(value, dict | list) else value  # the message names the type
    match kind:
        case "bool_type":
            return shown, f"is {_type_name(value)}, not a boolean", "use true or false, without quotes"
        case "greater_than_equal":
            return value, "is too small", f"use {context['ge']} or more"
        case "less_than_equal":
            return value, "is too large", f"use {context['le']} or less"
        case "too_short":
            return NOTHING, "has too few entries", f"list at least {context['min_length']}"
        case "too_long":
            return NOTHING, "has too many entries", f"list at most {context['max_length']}"
        case "model_type" | "model_attributes_type" | "dict_type":
            return NOTHING, f"is {_type_name(value)}, not a mapping", "indent its keys below it" + _OPTIONAL
        case "tuple_type":
            return NOTHING, f"is {_type_name(value)}, not a list", "put each entry on its own line, after a hyphen"
    if kind in _INTEGER_ERRORS:
        return shown, f"is {_type_name(value)}, not an integer", "use digits only, without quotes"
    return value, "is not valid here", "see docs/stack.schema.json for the allowed values"


def _missing(loc: Path, model: type[BaseModel], sibling_keys: object) -> _Parts:
    field = field_at(model, loc)
    example = example_of(field, first=True) if field else None
    shown = example if isinstance(example, str) else json.dumps(example)
    hint = f"add it (example: {shown})"
    if any(value is None for _, value in walk(example)) or example is None:
        hint = f"add it, with {join_names(list(example))}" if isinstance(example, dict) else "add it"
        hint += "; see docs/reference/stack-file.md"
    return NOTHING, "is missing", missing_key_hint(loc, sibling_keys, hint)


def _empty(loc: Path, model: type[BaseModel]) -> _Parts:
    field = field_at(model, loc)
    example = example_of(field, first=True) if field else None
    such_as = f" such as {example}" if isinstance(example, str | int) else ""
    optional = field is not None and not field.is_required()
    return NOTHING, "is empty", f"set a value{such_as}{_OPTIONAL if optional else ''}"


def _unknown_key(loc: Path, model: type[BaseModel], sibling_keys: Collection[str]) -> _Parts:
    key, keys = str(loc[-1]), keys_at(model, loc[:-1])
    if ours := node_key_for(key, keys, sibling_keys):
        hint = f"use {ours}"
    elif specific := key_hint(key, keys):
        hint = specific
    elif new := current_name(key, keys):
        hint = f'it was renamed to "{new}"'
    elif suggestion := nearest(key, keys_at(model, loc[:-1], sibling_keys)):
        hint = f'did you mean "{suggestion}"?'
    elif len(loc) == 1 and key != EXTENDS and nearest(key, [EXTENDS]):
        hint = f'did you mean "{EXTENDS}"?'
    else:
        hint = f"valid keys: {', '.join(keys)}"
    return NOTHING, "unknown key", hint


def _invalid_literal(loc: Path, value: object, expected: str) -> Finding:
    lowered = re.sub("True|False", lambda match: match[0].lower(), expected)
    choices = lowered.replace("'", "").replace(" or ", ", ").split(", ")
    if isinstance(value, str) and value in choices:
        return Finding.at(loc, value, "is a string", "remove the quotes")
    return unknown_choice(loc, value, "value", choices)


def _type_name(value: object) -> str:
    match value:
        case None:
            return "empty"
        case str():
            return "a string"
        case bool():
            return "a boolean"
        case int() | float():
            return "a number"
        case dict():
            return "a mapping"
        case _:
            return "a list"
