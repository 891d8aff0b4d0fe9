"""The result of converting one v1alpha1 field: values in documents."""

import base64
import binascii
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.placeholder import has_placeholder


@dataclass(frozen=True)
class Put:
    """A value for a document. An empty ``key`` stands for the document itself, and ``value`` for its keys."""

    kind: str
    key: Path
    value: Any
    name: str = ""
    below: Path | None = None
    """Where the value is within the converted field, if it is copied unchanged."""

    @property
    def title(self) -> str:
        """The document's title, such as ``LinkConfig/eth0``."""
        return f"{self.kind}/{self.name}" if self.name else self.kind


class NotMechanicalError(Exception):
    """A value has no equivalent that could be written without a decision."""


Converter = Callable[[Any, Path], Iterable[Put]]
"""Converts the value at a path. It yields nothing for a value that needs no document."""


def deletion(kind: str, name: str = "") -> Put:
    """Return the deletion of a document."""
    return Put(kind, (PATCH,), "delete", name)


def copies(kind: str, values: Any, keys: str, *, name: str = "", skip: str = "", below: Path = ()) -> list[Put]:
    """Copy a map's values to a document. "old=new.path" in ``keys`` marks a key with a different name.

    Raises NotMechanicalError for a key that is in neither ``keys`` nor ``skip``, such as ``$patch``.
    """
    targets = {old: new or old for old, _, new in (key.partition("=") for key in keys.split())}
    return [
        Put(kind, tuple(targets[key].split(".")), value, name, (*below, key))
        for key, value in as_map(values, " ".join([*targets, skip])).items()
        if key in targets and value is not None
    ]


def as_map(value: Any, keys: str) -> Mapping[str, Any]:
    """Return a map that has no other keys than ``keys``. Raises NotMechanicalError."""
    if value is None:
        return {}
    if not isinstance(value, Mapping) or not value.keys() <= set(keys.split()):
        raise NotMechanicalError
    return value


def as_list(value: Any) -> list[Any]:
    """Return a list without directives. Raises NotMechanicalError."""
    if not isinstance(value or [], list) or any(isinstance(item, Mapping) and PATCH in item for item in value or ()):
        raise NotMechanicalError
    return list(value or ())


def as_text(value: Any) -> str:
    """Return a scalar as text. Raises NotMechanicalError."""
    if isinstance(value, Mapping | list) or value is None:
        raise NotMechanicalError
    return str(value)


def as_public(value: Any) -> Any:
    """Return a value without secrets, for a key that takes only a certain format. Raises NotMechanicalError."""
    if has_placeholder(str(value)):
        raise NotMechanicalError
    return value


def is_true(value: Any) -> bool:
    """Read a boolean in any spelling that Talos accepts. Raises NotMechanicalError."""
    word = "false" if value is None else str(value).lower()
    if word not in ("true", "yes", "y", "on", "false", "no", "n", "off"):
        raise NotMechanicalError
    return word in ("true", "yes", "y", "on")


def decode_pem(value: Any) -> str:
    """Return the PEM text that a v1alpha1 field has in base64. Raises NotMechanicalError."""
    try:
        return base64.b64decode(as_text(value), validate=True).decode()
    except (binascii.Error, ValueError):
        raise NotMechanicalError from None


def key_pair(value: Any) -> dict[str, str]:
    """Return a certificate and its key as a document has them. Raises NotMechanicalError."""
    pair = as_map(value, "crt key")
    return {new: decode_pem(pair[old]) for old, new in (("crt", "cert"), ("key", "key")) if pair.get(old)}
