"""Derive variations of a multi-document config, each with a single change."""

import json
from collections.abc import Iterator
from copy import deepcopy
from typing import Any

import yaml

from talos_stacks.findings import Path
from talos_stacks.machinery.structure import V1ALPHA1, ListOf, MapOf, Scalar, Struct, Type
from tests.oracle.patches import NEWEST, fields_of, sample_values

_ODD: dict[type, tuple[Any, ...]] = {
    str: ("", "x", "10.0.0.0/8", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"),
    int: (0, 20, 99999),
    bool: (False,),
    list: ([], ["x"], ["10.0.0.0/8", "fd00::/108"]),
    dict: ({}, {"x": "x"}),
}


def variations(text: str) -> Iterator[tuple[str, str]]:
    """Yield a description and text per change. A change drops a document, alters a value or adds a v1alpha1 field."""
    documents = list(yaml.safe_load_all(text))
    for index, document in enumerate(documents):
        kind = document.get("kind", "")
        yield f"without {kind}", _serialize([*documents[:index], *documents[index + 1 :]])
        for path in _paths(document):
            for value in _replacement_values(document, path):
                changed = [*documents[:index], _with_value(document, path, value), *documents[index + 1 :]]
                yield f"{kind} {path} {value!r}", _serialize(changed)
    for path, value in _fields(V1ALPHA1, ()):
        yield f"{path} {value!r}", _serialize([_with_value(documents[0], path, value), *documents[1:]])


def _serialize(documents: list[Any]) -> str:
    return "\n---\n".join(map(json.dumps, documents))  # JSON is valid YAML, and faster to write


def _paths(value: Any, path: Path = ()) -> Iterator[Path]:
    inner = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in inner:
        if key not in ("apiVersion", "kind"):
            yield (*path, key)
            yield from _paths(item, (*path, key))


def _replacement_values(document: Any, path: Path) -> tuple[Any, ...]:
    value = document
    for key in path:
        value = value[key]
    return None, *_ODD[type(value)]


def _with_value(document: Any, path: tuple[Any, ...], value: Any) -> Any:
    changed = deepcopy(document)
    inner = changed
    for key in path[:-1]:
        inner = inner[key] if isinstance(inner, list) else inner.setdefault(key, {})
    inner[path[-1]] = value
    return changed


def _fields(struct: Struct, path: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the paths of the fields in machine and cluster, and of their children, each with sample values."""
    for field in fields_of(struct, NEWEST):
        yield from (((*path, field.name), value) for value in _sample_values(field.type))
        if isinstance(field.type, Struct) and len(path) < 2:
            yield from _fields(field.type, (*path, field.name))


def _sample_values(kind: Type) -> list[Any]:
    if isinstance(kind, Scalar):
        return [yaml.safe_load(word) for word in sample_values(kind.name)[:2] or ["x"]]
    if isinstance(kind, ListOf):
        return [[], [_sample_values(kind.item)[-1]]]
    if isinstance(kind, MapOf):
        return [{}, {"x": _sample_values(kind.item)[-1]}]
    return [{}] if isinstance(kind, Struct) else [{}, {"x": "x"}]
