"""What the inputs of each resource are checked for."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.lifecycle.provider.unknown import UNKNOWN

Kinds = Mapping[str, type | tuple[type, ...]]
"""The type of each property."""


def mistakes(inputs: Mapping[str, Any], kinds: Kinds, resource: str) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with inputs: property and reason. What is not known yet is right."""
    for name in inputs.keys() - kinds.keys():
        yield name, f"is no property of a {resource}"
    for name, kind in kinds.items():
        value = inputs.get(name)
        if value is not UNKNOWN and not isinstance(value, kind):
            yield name, "is missing" if value is None else "has the wrong type"
    if "machineType" in kinds and inputs.get("machineType") not in ("controlplane", "worker", UNKNOWN):
        yield "machineType", "is neither controlplane nor worker"
