"""What goes before a foundation as a resource: to delete it, or take a part from it, is to ask who stands there."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.foundation_guard import spec as guard
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class GuardResource(Resource):
    """What of a foundation a cluster needs. It depends on all parts of it, so it is the first that is asked."""

    failures = staticmethod(guard.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what is another one, or gone, or new."""
        return difference(guard.changed(state, inputs))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Refuse where a cluster would lose what it needs: the engine deletes that at the end of the run."""
        if any(state.get(name) for name in guard.changed(state, inputs)):
            await _ask(state, call)
        return {}

    async def delete(self, state: Values, call: Call) -> None:
        """Refuse where a cluster has addresses."""
        await _ask(state, call)


async def _ask(state: Values, call: Call) -> None:
    from talos_stacks.lifecycle.foundation_guard.check import nobody_stands_on

    await nobody_stands_on(state["network"], call.keys)
