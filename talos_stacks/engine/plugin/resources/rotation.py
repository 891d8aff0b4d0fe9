"""The Rotation resource, which rolls the newest CAs and bootstrap token out to all nodes."""

from collections.abc import Iterable, Iterator

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.spec import changed


class RotationResource(Resource):
    """The rotations that all nodes have completed. Until the last node has, the next update resumes the rollout."""

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Report the rotations that the nodes have not completed."""
        return difference(changed(state, inputs))

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Run the remaining steps of the rotation."""
        from talos_stacks.lifecycle.rotation.ca import rotate
        from talos_stacks.lifecycle.rotation.generate import CaHistory

        control_planes, workers = (list(_machines(inputs[kind])) for kind in ("controlPlanes", "workers"))
        if control_planes:
            leaving = {node["node"] for node in (*inputs["controlPlanes"], *inputs["workers"]) if node["leaves"]}
            tokens = inputs.get("tokens") or ()  # absent in states from before token rotation existed
            timeout = float(inputs["timeout"])
            roster = call.roster.for_updates()
            history = CaHistory.of(inputs)
            await rotate(
                history,
                tokens,
                control_planes,
                workers,
                timeout,
                call.report,
                leaving=leaving,
                roster=roster,
                check=call.health_checks.workloads,
            )
        return {}


def _machines(listed: Iterable[Values]) -> Iterator[NodeRef]:
    return (NodeRef(node["node"], node["address"]) for node in listed)
