"""Input validation that all resources share."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.lifecycle.provider.unknown import UNKNOWN

PropertyTypes = Mapping[str, type | tuple[type, ...]]
"""The allowed types of each property."""


def check_inputs(inputs: Mapping[str, Any], kinds: PropertyTypes, resource: str) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each unknown, missing or mistyped input. Unknown values pass."""
    for name in inputs.keys() - kinds.keys():
        yield name, f"is not a property of {resource}"
    for name, kind in kinds.items():
        value = inputs.get(name)
        if value is not UNKNOWN and not isinstance(value, kind):
            yield name, "is missing" if value is None else "has the wrong type"
    if "machineType" in kinds and inputs.get("machineType") not in ("controlplane", "worker", UNKNOWN):
        yield "machineType", "must be controlplane or worker"
