"""The rotation of a cluster's secrets as a resource: create and update bring all machines to the newest ones."""

from collections.abc import Iterable, Iterator

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.rotation.spec import changed


class RotationResource(Resource):
    """Which of the rotated secrets all machines have.

    It is on record when the last machine has them: until then the next run goes on.
    """

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what the machines do not have yet."""
        return difference(changed(state, inputs))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Take the steps that are left."""
        from talos_stacks.lifecycle.rotation.ca import rotate
        from talos_stacks.lifecycle.rotation.generate import Authorities

        planes, workers = (list(_machines(inputs[kind])) for kind in ("controlPlanes", "workers"))
        if planes:
            leaving = {each["node"] for each in (*inputs["controlPlanes"], *inputs["workers"]) if each["leaves"]}
            tokens = inputs.get("tokens") or ()  # one made before tokens could be rotated has none
            timeout = float(inputs["timeout"])
            await rotate(Authorities.of(inputs), tokens, planes, workers, timeout, call.report, leaving=leaving)
        return {}


def _machines(listed: Iterable[Values]) -> Iterator[Machine]:
    return (Machine(each["node"], each["address"]) for each in listed)
