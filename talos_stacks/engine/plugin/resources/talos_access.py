"""The TalosAccess resource, which gives Kubernetes groups credentials for the Talos API."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.talos_access import spec as talos_access_spec
from talos_stacks.lifecycle.talos_access.spec import TalosAccess


class TalosAccessResource(Resource):
    """The Kubernetes objects of the stack key ``talosAccess``.

    The ``drift`` output lists, by object, what a refresh or an update left for the next update to change.
    """

    failures = staticmethod(talos_access_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report changed groups and nodes, and any stored drift."""
        return difference(talos_access_spec.changed(state, inputs))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Apply the objects of the roles in use, and delete the others."""
        from talos_stacks.lifecycle.talos_access.run import grant

        return {"drift": await grant(TalosAccess.of(inputs), call.credentials, call.report) or None}

    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        from talos_stacks.engine.plugin.unrefreshed import or_stored
        from talos_stacks.lifecycle.talos_access.run import find_drift

        answer = await find_drift(TalosAccess.of(state), call.credentials)
        drift = or_stored(answer, None, "talosAccess", call.report)
        return {} if drift is None else {"drift": drift or None}

    async def delete(self, state: Values, call: Call) -> None:
        """Delete the objects."""
        from talos_stacks.lifecycle.talos_access.run import revoke

        await revoke(TalosAccess.of(state), call.credentials, call.report)
