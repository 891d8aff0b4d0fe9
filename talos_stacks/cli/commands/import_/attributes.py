"""Read resource attributes from an OpenTofu or Terraform state."""

from collections.abc import Iterable, Mapping
from typing import Any

from talos_stacks.migration.yaml_writer import Blank

Attributes = Mapping[str, Any]


def instances_of(kind: str, resources: Iterable[Attributes]) -> list[Attributes]:
    """Return the attributes of every instance of a resource type, including data sources."""
    return [
        instance["attributes"]
        for resource in resources
        if resource["type"] == kind
        for instance in resource["instances"]
    ]


def first_block(values: Attributes, block: str) -> Attributes:
    """Return the first nested block with a name, or an empty one."""
    return next(iter(values.get(block) or ()), {})


def volumes_blank(ids: Iterable[str]) -> Blank | None:
    """Return a blank for a machine's volumes, because the state does not show how Talos uses them."""
    id_list = ", ".join(ids)
    return (
        Blank(f"its volumes by name, each with its size and with its id as `adopt`: {id_list}", {}) if id_list else None
    )


def without_none(values: Attributes) -> dict[str, Any]:
    """Return the values that are not None."""
    return {key: value for key, value in values.items() if value is not None}
