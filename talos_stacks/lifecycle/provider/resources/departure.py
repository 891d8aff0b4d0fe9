"""The end of a machine of a kubeadm cluster as a resource: create lets it go."""

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.lifecycle.kubeadm_removal import spec as departure
from talos_stacks.lifecycle.kubeadm_removal.spec import BACK, Departure
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class DepartureResource(Resource):
    """A machine that has gone. What is on record is that it went: other settings change nothing."""

    failures = staticmethod(departure.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Let it go once more where a refresh saw it back."""
        return difference([BACK] if state.get(BACK) else [], PropertyDiffKind.UPDATE_REPLACE)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Let it go, from wherever it is."""
        from talos_stacks.lifecycle.kubeadm_removal.run import depart

        await depart(Departure.of(inputs), call.credentials, call.report, call.cloud)
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Say whether somebody has started it again."""
        from talos_stacks.lifecycle.kubeadm_removal.run import is_back

        back = await is_back(Departure.of(state), call.credentials)
        return {} if back is None else {BACK: back or None}
