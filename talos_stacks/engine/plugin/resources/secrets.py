"""The ManifestSecrets resource, which writes the stack's Secrets. Deleting it deletes none: Manifests prunes."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values
from talos_stacks.engine.plugin.resources.manifests import diff_by_path
from talos_stacks.lifecycle.manifests import spec as manifests_spec
from talos_stacks.lifecycle.manifests.spec import Secrets


class ManifestSecretsResource(Resource):
    """The Secrets of the stack's charts, manifest folders and GitOps tool.

    The ``drift`` output lists, by Secret, what a refresh or an update left for the next update to change.
    """

    failures = staticmethod(manifests_spec.secrets_failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report each changed Secret, and any stored drift."""
        return diff_by_path(manifests_spec.changed_entries(state, inputs, "secrets"))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Write the Secrets."""
        from talos_stacks.lifecycle.manifests.secrets import write_secrets

        return {"drift": await write_secrets(Secrets.of(inputs), call.credentials, call.report) or None}

    async def read(self, state: Values, call: Call) -> Values:
        """Detect drift. If the cluster is unreachable, the stored drift stays."""
        from talos_stacks.engine.plugin import refresh
        from talos_stacks.engine.plugin.unrefreshed import or_stored

        answer = await refresh.secrets(Secrets.of(state), call.credentials)
        return or_stored(answer, {}, "the state of the Secrets", call.report)
