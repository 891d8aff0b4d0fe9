"""The RotatedSecrets resource, which generates and stores new CAs and tokens without contacting any node."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.rotation import spec as rotation_spec


class RotatedSecretsResource(Resource):
    """Every CA and bootstrap token that a stack has had. Each is stored before any node gets it, and never dropped."""

    failures = staticmethod(rotation_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report the kinds to rotate, and reject a lowered rotation counter."""
        if lowered := rotation_spec.lowered_counters(state, inputs):
            raise OperationError(f"cannot undo a rotation ({', '.join(lowered)}); rotate again instead")
        return difference(rotation_spec.changed(state, inputs))

    def planned(self, state: Values, inputs: Values) -> Values:
        """Preview the existing secrets, so that machine configs can be compared. ``Cluster`` hides them from users."""
        return rotation_spec.existing_secrets(state, inputs)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Generate a CA or a token for each new rotation."""
        from talos_stacks.lifecycle.rotation.generate import generate_secrets

        return generate_secrets(state, inputs)
