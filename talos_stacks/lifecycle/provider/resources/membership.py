"""The membership of a machine as a resource: delete ends it, create takes the machine as it is."""

from typing import Any

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.lifecycle.node_removal import spec as membership
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference


class MembershipResource(Resource):
    """A machine of a cluster. Its configuration makes it one, so create and update ask nothing.

    Owns what this run knows, and the record of a node that leaves does not: which node each address is for, because it
    may have left its machine to another one, and which control planes there are, because others may have come.
    """

    failures = staticmethod(membership.failures)

    def __init__(self) -> None:
        """Know of no node yet: the engine asks for the difference, or to create, before it deletes."""
        self._node_at: dict[str, str] = {}
        self._control_planes: list[dict[str, Any]] = []

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace what a refresh saw ended, the old one first: what is left of it goes before it joins anew."""
        self._remember(inputs)
        found = difference(membership.ended(state, inputs), PropertyDiffKind.UPDATE_REPLACE)
        found.delete_before_replace = True
        return found

    async def create(self, inputs: Values, call: Call) -> Values:
        """Take the machine as it is."""
        self._remember(inputs)
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Say whether it waits for a configuration, went back to kubeadm, or was removed from etcd."""
        from talos_stacks.lifecycle.provider import refresh as refreshing

        found = await refreshing.membership(Membership.of(state), call.credentials)
        return {} if found is None else {"stage": None, "etcd": None, **found}

    async def delete(self, state: Values, call: Call) -> None:
        """End the membership: pods away, out of etcd, reset, Node deleted; of a renamed machine only the Node."""
        from talos_stacks.lifecycle.node_removal.run import end, end_name

        given = Membership.of({**state, "controlPlanes": self._there(state["controlPlanes"])})
        if self._node_at.get(given.machine.address, given.machine.name) != given.machine.name:
            await end_name(given, call.credentials, call.report)
        else:
            await end(given, call.credentials, call.report)

    def _remember(self, inputs: Values) -> None:
        self._node_at[str(inputs.get("address"))] = str(inputs.get("node"))
        if isinstance(planes := inputs.get("controlPlanes"), list):
            self._control_planes = planes

    def _there(self, recorded: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return the control planes of now, and those of the last run that may be leaving too.

        Those of a kubeadm cluster have gone when this run does not know them any more.
        """
        if not self._control_planes:
            return recorded
        earlier = (each for each in recorded if not each.get("kubeadm"))
        return [*{each["address"]: each for each in (*earlier, *self._control_planes)}.values()]
