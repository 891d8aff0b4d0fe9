"""The rotated secrets of a cluster as a resource: made and kept, and no machine is asked."""

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.rotation import spec as rotated_secrets


class RotatedSecretsResource(Resource):
    """The CAs and bootstrap tokens that a stack had and has.

    They are on record before any machine has them, and none is ever forgotten.
    """

    failures = staticmethod(rotated_secrets.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what is made; refuse to go back."""
        if gone := rotated_secrets.turned_back(state, inputs):
            raise Refused(f"a rotation is never turned back ({', '.join(gone)}); rotate once more")
        return difference(rotated_secrets.changed(state, inputs))

    def planned(self, state: Values, inputs: Values) -> Values:
        """Show what there is: so a preview compares all else with what machines have, and not with the unknown."""
        return rotated_secrets.kept(state, inputs)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Make a CA or a token for each rotation more."""
        from talos_stacks.lifecycle.rotation.generate import made

        return made(state, inputs)
