"""The Manifests resource, which syncs the bootstrap manifests to Kubernetes. Deleting it deletes no objects."""

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiff, PropertyDiffKind

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values
from talos_stacks.lifecycle.manifests import spec as manifests_spec
from talos_stacks.lifecycle.manifests.spec import Manifests

_DIFF_KINDS = {
    manifests_spec.ADDED: PropertyDiffKind.ADD,
    manifests_spec.CHANGED: PropertyDiffKind.UPDATE,
    manifests_spec.REMOVED: PropertyDiffKind.DELETE,
}


def diff_by_path(changes: dict[str, str]) -> DiffResponse:
    """Return the diff for these property paths and their kinds of change."""
    kinds = {path: PropertyDiff(_DIFF_KINDS[change], input_diff=False) for path, change in changes.items()}
    diffs = list(dict.fromkeys(path.partition("[")[0] for path in changes))
    return DiffResponse(changes=bool(changes), diffs=diffs, detailed_diff=kinds)


class ManifestsResource(Resource):
    """The objects in Talos's bootstrap manifests.

    The ``drift`` output lists, by object, what a refresh or the creation found for the next update to change.
    """

    failures = staticmethod(manifests_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report each changed manifest, and any stored drift."""
        return diff_by_path(manifests_spec.changed(state, inputs))

    async def create(self, inputs: Values, call: Call) -> Values:
        """Sync an existing cluster without pruning. In a new cluster, Talos creates the objects itself."""
        return await self._sync({}, inputs, call, prunes=False) if Manifests.of(inputs).cluster_exists else {}

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Sync the manifests, and prune the objects that none of them has anymore."""
        return await self._sync(state, inputs, call, prunes=True)

    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        from talos_stacks.engine.plugin import refresh
        from talos_stacks.engine.plugin.unrefreshed import or_stored

        answer = await refresh.manifests(Manifests.of(state), call.credentials)
        return or_stored(answer, {}, "the state of the manifests", call.report)

    async def _sync(self, state: Values, inputs: Values, call: Call, *, prunes: bool) -> Values:
        from talos_stacks.lifecycle.manifests.run import sync_manifests

        drift = await sync_manifests(Manifests.of(inputs), call.credentials, call.report, prunes=prunes, state=state)
        return {"drift": drift or None}
