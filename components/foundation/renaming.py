"""Follow a foundation to its new name. Pulumi passes no state to a renamed component, so no check would see any."""

import pulumi

from talos_stacks.core import tokens
from talos_stacks.state.resource import decode_resources, has_stack_outputs

from ..runtime.own_stack import read_resource_outputs, read_stack_outputs
from ..state.saved_plan import is_allowed_by_plan


async def find_aliases(name: str, parent: pulumi.Resource | None) -> list[str]:
    """Return the URN of the foundation in the state, if it has another name there."""
    if not is_allowed_by_plan(f"{tokens.PROVIDER_PREFIX}pulumi::default"):  # Pulumi adds it for its own functions.
        return []
    if not has_stack_outputs(await read_stack_outputs()):
        return []  # The next function would crash Pulumi in a stack without a snapshot (pkg/backend/backend.go).
    result = await read_resource_outputs()
    urn = str(await pulumi.create_urn(name, tokens.FOUNDATION, parent).future())
    deployed = [item.urn for item in decode_resources(result) if item.urn.startswith(urn.removesuffix(name))]
    return [] if urn in deployed else deployed[:1]
