"""The Kubernetes resource, whose update upgrades Kubernetes. Deleting it changes nothing on the nodes."""

from dataclasses import replace

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.kubernetes_upgrade import spec as kubernetes_spec
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget


class KubernetesResource(Resource):
    """The images of the Kubernetes components on each node."""

    failures = staticmethod(kubernetes_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Compare the version and the images with the state."""
        return difference(kubernetes_spec.changed(state, inputs))

    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt an existing cluster, and upgrade it if it has other images."""
        return await self._upgrade(inputs, call, adopt=True)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Upgrade the nodes, or resume their upgrade."""
        return await self._upgrade(inputs, call, adopt=False)

    async def read(self, state: Values, call: Call) -> Values:
        """Read each node's configured images. An unreachable node keeps its stored ones."""
        from talos_stacks.engine.plugin import refresh

        stored = state["outputs"]["nodes"]
        target = KubernetesTarget.of(state)
        nodes = await refresh.kubernetes(
            state["nodes"],
            target,
            call.credentials,
            previous=stored,
            report=call.report,
            stack=call.stack,
            warned=call.warned,
        )
        return {"nodes": nodes}

    async def _upgrade(self, inputs: Values, call: Call, *, adopt: bool) -> Values:
        from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes

        target = replace(KubernetesTarget.of(inputs), health_checks=call.health_checks)
        if target.cluster_exists:
            await upgrade_kubernetes(target, call.credentials, call.report, adopt=adopt)
        return {}
