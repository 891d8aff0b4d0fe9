"""The Guard resource, which blocks deleting a foundation while a cluster uses its network."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.foundation_guard import spec
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class GuardResource(Resource):
    """Holds a foundation's network and gateway. It depends on the whole foundation, so it is deleted first."""

    failures = staticmethod(spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report a network or gateway that was added, replaced or removed."""
        return difference(spec.changed(state, inputs))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Fail if a cluster would lose its network or gateway, which Pulumi deletes at the end of the update."""
        if any(state.get(name) for name in spec.changed(state, inputs)):
            await _require_unused(state, call)
        return {}

    async def delete(self, state: Values, call: Call) -> None:
        """Fail if a cluster has addresses in the network."""
        await _require_unused(state, call)


async def _require_unused(state: Values, call: Call) -> None:
    from talos_stacks.lifecycle.foundation_guard.check import require_unused_network

    await require_unused_network(state["network"], call.keys)
