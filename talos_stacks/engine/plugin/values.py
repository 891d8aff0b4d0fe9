"""Convert between the SDK's property values and plain Python values."""

from collections.abc import Mapping, Sequence
from typing import Any

from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.runtime import rpc

from talos_stacks.lifecycle.unknown import UNKNOWN

Properties = Mapping[str, PropertyValue]
_SECRET_OUTPUTS = ("drift",)
"""The drift names objects and keys, which may come from a secret. The resource option for secret outputs would not
reach a refresh of an earlier state, and Pulumi would reject the plans that were saved without it."""

_MAY_BE_UNKNOWN = ("address", "images", "machineUrn", "manifests")
"""The SDK passes on Pulumi's marker for an unknown value as a string. Any other property keeps that string, so that it
counts as changed, and a preview does not hide a step."""


def plain(properties: Properties) -> dict[str, Any]:
    """Return the properties as plain values, with whole numbers as int."""
    return {name: _plain(value, name) for name, value in properties.items()}


def with_changes(properties: Properties, changes: Mapping[str, Any]) -> dict[str, PropertyValue]:
    """Return the properties with the plain values in ``changes`` applied. None removes a property."""
    unchanged = {name: value for name, value in properties.items() if name not in changes}
    changed = {name: _property(value) for name, value in changes.items() if value is not None}
    return unchanged | {name: value.with_secret(name in _SECRET_OUTPUTS) for name, value in changed.items()}


def _plain(value: PropertyValue, name: str = "") -> Any:
    match value.value:
        case rpc.UNKNOWN if name in _MAY_BE_UNKNOWN:
            return UNKNOWN
        case str(text):
            return text
        case bool(flag):
            return flag
        case float(number):
            return int(number) if number.is_integer() else number
        case Mapping() as entries:
            return {key: _plain(entry, key) for key, entry in entries.items()}
        case Sequence() as entries:
            return [_plain(entry) for entry in entries]
        case other:
            return other


def _property(value: Any) -> PropertyValue:
    match value:
        case Mapping() as entries:
            return PropertyValue({name: _property(entry) for name, entry in entries.items()})
        case list() as entries:
            return PropertyValue([_property(entry) for entry in entries])
        case other:
            return PropertyValue(other)
