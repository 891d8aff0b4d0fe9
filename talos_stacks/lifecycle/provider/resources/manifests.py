"""The bootstrap manifests as a resource: create and update bring Kubernetes to them, delete leaves it as it is."""

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiff, PropertyDiffKind

from talos_stacks.lifecycle.manifests import spec as manifests
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values

_KINDS = {
    manifests.ADDED: PropertyDiffKind.ADD,
    manifests.CHANGED: PropertyDiffKind.UPDATE,
    manifests.REMOVED: PropertyDiffKind.DELETE,
}


class ManifestsResource(Resource):
    """The objects that Talos makes in Kubernetes, as the control planes list them.

    On record is ``drift`` too: what a refresh or the first run saw that the next update changes, by object.
    """

    failures = staticmethod(manifests.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say which manifests change, from what is on record or was seen."""
        found = manifests.changed(state, inputs)
        kinds = {place: PropertyDiff(_KINDS[how], input_diff=False) for place, how in found.items()}
        diffs = list(dict.fromkeys(place.partition("[")[0] for place in found))
        return DiffResponse(changes=bool(found), diffs=diffs, detailed_diff=kinds)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Bring a living cluster to them and delete nothing yet; machines make them in a new one."""
        return await self._bring(inputs, call, prunes=False) if inputs["living"] else {}

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Bring the cluster to them, and delete what is in none any more."""
        return await self._bring(inputs, call, prunes=True)

    async def read(self, state: Values, call: Call) -> Values:
        """Say which objects are not as the machines list them; where nobody answers, what is on record stays."""
        from talos_stacks.lifecycle.provider import refresh as refreshing

        return await refreshing.manifests(Manifests.of(state), call.credentials)

    async def _bring(self, inputs: Values, call: Call, *, prunes: bool) -> Values:
        from talos_stacks.lifecycle.manifests.run import bring

        return {"drift": await bring(Manifests.of(inputs), call.credentials, call.report, prunes=prunes) or None}
