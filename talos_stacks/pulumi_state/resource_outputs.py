"""The result of Pulumi's built-in function ``readStackResourceOutputs``, which has only URNs, types and outputs."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.pulumi_state.resource import StateResource


def decode_resources(result: Mapping[str, Any]) -> list[StateResource]:
    """Return all resources of the stack."""
    return [StateResource.of({"urn": urn, **entry}) for urn, entry in result["outputs"].items()]
