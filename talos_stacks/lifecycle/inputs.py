"""Describe the inputs of a resource once, for the program that sends them and the provider that reads them."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import MISSING, dataclass, fields
from types import NoneType
from typing import Any, Self

UNKNOWN = sentinel("UNKNOWN")
"""The value of a property that is not known yet during a preview."""


PropertyTypes = Mapping[str, type | tuple[type, ...]]
"""The allowed types of each property."""
REPEAT = "repeat"
"""An input of any resource. If it is true, the resource is updated even if the state has its other inputs."""


@dataclass(frozen=True)
class WireFormat:
    """The properties that store one field. ``read`` gets all properties, and ``write`` returns the field's."""

    types: PropertyTypes
    read: Callable[[Mapping[str, Any]], Any]
    write: Callable[[Any], Mapping[str, Any]]


def wire(
    name: str,
    *types: type,
    decode: Callable[[Any], Any] = lambda value: value,
    encode: Callable[[Any], Any] = lambda value: value,
    optional: bool = False,
) -> dict[str, WireFormat]:
    """Return the metadata of a field that is stored in the property ``name``. An empty optional one is omitted."""
    return {
        "wire": WireFormat(
            {name: (*types, NoneType) if optional else types},
            lambda values: decode(values[name]),
            lambda value: {} if optional and not value else {name: encode(value)},
        )
    }


NOT_STORED = {"wire": WireFormat({}, lambda _: None, lambda _: {})}
"""The metadata of a field that has no property. Parsing leaves it at its default."""


def wire_seconds(name: str) -> dict[str, WireFormat]:
    return wire(name, int, float, decode=float)


@dataclass(frozen=True)
class ResourceInputs:
    """The base class of a resource's inputs. The metadata of each field has its wire format.

    Property names are in users' states, so they never change. A new field needs a default, for older states.
    """

    @classmethod
    def property_types(cls) -> PropertyTypes:
        return {name: types for item in fields(cls) for name, types in item.metadata["wire"].types.items()}

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Parse validated inputs or a state. Outputs are ignored."""
        stored = (
            item
            for item in fields(cls)
            if item.default is MISSING or any(values.get(name) is not None for name in item.metadata["wire"].types)
        )
        return cls(**{item.name: item.metadata["wire"].read(values) for item in stored})

    def properties(self) -> dict[str, Any]:
        written = (item.metadata["wire"].write(getattr(self, item.name)) for item in fields(self))
        return {name: value for properties in written for name, value in properties.items()}


def check_inputs(inputs: Mapping[str, Any], kinds: PropertyTypes, resource: str) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each unknown, missing or mistyped input. Unknown values pass."""
    for name in inputs.keys() - kinds.keys() - {REPEAT}:
        yield name, f"is not a property of {resource}"
    for name, kind in kinds.items():
        value = inputs.get(name)
        if value is not UNKNOWN and not isinstance(value, kind):
            yield name, "is missing" if value is None else "has the wrong type"
    if "machineType" in kinds and inputs.get("machineType") not in ("controlplane", "worker", UNKNOWN):
        yield "machineType", "must be controlplane or worker"
