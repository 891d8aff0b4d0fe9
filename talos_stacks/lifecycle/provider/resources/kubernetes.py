"""The Kubernetes of a cluster as a resource: create and update bring machines to it, delete leaves them as they are."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.kubernetes_upgrade import spec as kubernetes
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Kubernetes
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class KubernetesResource(Resource):
    """Which images the machines of a cluster run of Kubernetes."""

    failures = staticmethod(kubernetes.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what changes, from what is on record or was seen."""
        return difference(kubernetes.changed(state, inputs))

    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt what a living cluster is configured with where it is what is wanted; otherwise bring it there."""
        return await self._bring(inputs, call, adopt=True) if inputs["living"] else {}

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Bring the machines to what is wanted, from wherever each is."""
        return await self._bring(inputs, call, adopt=False)

    async def read(self, state: Values, call: Call) -> Values:
        """Say which images the machines have; one that does not answer keeps what is on record."""
        from talos_stacks.lifecycle.provider import refresh as refreshing

        seen = state["outputs"]["nodes"]
        return {"nodes": await refreshing.kubernetes(state["nodes"], Kubernetes.of(state), call.credentials, seen)}

    async def _bring(self, inputs: Values, call: Call, *, adopt: bool) -> Values:
        from talos_stacks.lifecycle.kubernetes_upgrade.run import bring

        await bring(Kubernetes.of(inputs), call.credentials, call.report, adopt=adopt)
        return {}
