"""The results of Pulumi's built-in functions that read a stack."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.state.resource import StateResource


def decode_resources(result: Mapping[str, Any]) -> list[StateResource]:
    """Return all resources in the result of ``readStackResourceOutputs``, with only their URNs, types and outputs."""
    return [StateResource.of({"urn": urn, **entry}) for urn, entry in result["outputs"].items()]


def has_stack_outputs(result: Mapping[str, Any] | None) -> bool:
    """Return whether the result of ``readStackOutputs`` has any output."""
    return bool(result and result.get("outputs"))
