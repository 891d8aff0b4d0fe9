"""What a state of OpenTofu says of its resources."""

from collections.abc import Iterable, Mapping
from typing import Any

from talos_stacks.migration.yaml_writer import Blank

Attributes = Mapping[str, Any]


def each_of(kind: str, resources: Iterable[Attributes]) -> list[Attributes]:
    """Return the attributes of all resources of a kind; data sources have the same."""
    return [each["attributes"] for resource in resources if resource["type"] == kind for each in resource["instances"]]


def first(values: Attributes, block: str) -> Attributes:
    """Return the first block of a name; an empty one where there is none."""
    return next(iter(values.get(block) or ()), {})


def volumes(ids: Iterable[str]) -> Blank | None:
    """Return what has to be said of volumes at a machine: a state does not tell what Talos does with them."""
    named = ", ".join(ids)
    return Blank(f"its volumes by name, each with its size and, as adopt, its id: {named}", {}) if named else None


def said(values: Attributes) -> dict[str, Any]:
    """Return what is there, as a stack file has it."""
    return {key: value for key, value in values.items() if value is not None}
