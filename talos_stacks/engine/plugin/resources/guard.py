"""The Guard resource, which blocks deleting a foundation while a cluster uses its network."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.foundation_guard import spec as guard_spec


class GuardResource(Resource):
    """Holds a foundation's network and gateway. It depends on the whole foundation, so it is deleted first."""

    failures = staticmethod(guard_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report a network or gateway that was added, replaced or removed."""
        return difference(guard_spec.changed(state, inputs))

    async def delete(self, state: Values, call: Call) -> None:
        """Fail if a cluster has addresses in the network."""
        from talos_stacks.platforms.scaleway.network_users import require_unused_network

        await require_unused_network(state["network"], call.keys)
