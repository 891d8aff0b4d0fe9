"""Validate, canonicalize and hash schematics as the Image Factory does."""

import hashlib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.key_order import with_sorted_keys
from talos_stacks.machinery.yaml.load import load

OFFICIAL_EXTENSIONS = frozenset(
    f"siderolabs/{name}"
    for line in Path(__file__).with_name("extensions.txt").read_text().splitlines()
    if not line.startswith("#")
    for name in line.split()
)
"""The official system extensions."""

_SCHEMA: Mapping[str, Any] = {
    "overlay": {"image": str, "name": str, "options": dict},
    "customization": {
        "extraKernelArgs": [str],
        "meta": [{"key": int, "value": str}],
        "systemExtensions": {"officialExtensions": [str]},
        "bootloader": str,
        "secureboot": {"enrollKeys": str, "includeWellKnownCertificates": bool},
    },
}
"""All schematic keys and their types, in canonical order."""


class SchematicError(Exception):
    """An invalid schematic."""


def canonicalize(text: str) -> str:
    """Return a schematic's canonical YAML: keys in a fixed order, and empty values omitted.

    Raises SchematicError for unknown keys, wrong types and extensions that are not official.
    """
    try:
        raw = next(iter(load(text)), None)
    except ConfigError as error:
        raise SchematicError(f"not YAML: {error}") from error
    value = _normalize(raw if raw is not None else {}, _SCHEMA, "schematic")
    value.setdefault("customization", {})
    extensions = value["customization"].get("systemExtensions", {}).get("officialExtensions", [])
    unknown = [name for name in extensions if name not in OFFICIAL_EXTENSIONS]
    if unknown:
        raise SchematicError(f"official extension {', '.join(unknown)} is not available for the Talos version")
    return dump([value])


@cache
def customization(text: str) -> Mapping[str, Any]:
    """Return the ``customization`` section of a canonical schematic."""
    section: Mapping[str, Any] = (next(iter(load(text)), None) or {}).get("customization", {})
    return section


def extensions_in(text: str) -> tuple[str, ...]:
    """Return the system extensions of a canonical schematic."""
    return tuple(customization(text).get("systemExtensions", {}).get("officialExtensions", ()))


def kernel_arguments_in(text: str) -> tuple[str, ...]:
    """Return the extra kernel arguments of a canonical schematic."""
    return tuple(customization(text).get("extraKernelArgs", ()))


def schematic_id(text: str) -> str:
    """Return the id of a canonical schematic."""
    return hashlib.sha256(text.encode()).hexdigest()


def _normalize(value: Any, schema: Any, path: str) -> Any:
    if isinstance(schema, dict):
        if not isinstance(value, dict):
            raise SchematicError(f"{path}: expected a mapping")
        unknown = [str(key) for key in value if key not in schema]
        if unknown:
            raise SchematicError(f"{path}: field {', '.join(unknown)} not found")
        section = {key: _normalize(value[key], kind, f"{path}.{key}") for key, kind in schema.items() if key in value}
        return {key: item for key, item in section.items() if item not in ({}, [], "", False, None)}
    if isinstance(schema, list):
        if not isinstance(value, list):
            raise SchematicError(f"{path}: expected a list")
        return [_normalize(item, schema[0], f"{path}[{index}]") for index, item in enumerate(value)]
    if not isinstance(value, schema):
        raise SchematicError(f"{path}: expected {schema.__name__}")
    return with_sorted_keys(value)
