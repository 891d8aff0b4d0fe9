"""The BootstrapManifests resource. It writes only to a new cluster, detects no drift, and deletes no object."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values
from talos_stacks.engine.plugin.resources.manifests import diff_by_path
from talos_stacks.lifecycle.manifests import spec as manifests_spec
from talos_stacks.lifecycle.manifests.spec import BootstrapManifests


class BootstrapManifestsResource(Resource):
    """The objects of the charts and folders in ``manifests.bootstrapOnly``."""

    failures = staticmethod(manifests_spec.bootstrap_failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report changed names. The objects are compared only until the cluster's first update has finished."""
        diffs = manifests_spec.changes({"names": state.get("names")}, {"names": inputs.get("names")})
        if inputs.get("isNew") is True:
            diffs |= manifests_spec.changed_entries(state, inputs, "manifests")
        return diff_by_path(diffs)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Create the objects if the cluster is new."""
        from talos_stacks.lifecycle.manifests.run import create_bootstrap_objects

        manifests = BootstrapManifests.of(inputs)
        if manifests.is_new:
            await create_bootstrap_objects(manifests, call.credentials, call.report)
        return {}
