"""The Membership resource, whose deletion removes a node from the cluster."""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Any

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.core import progress, tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.node.spec import HOLD
from talos_stacks.lifecycle.node_removal import spec as removal_spec
from talos_stacks.lifecycle.node_removal.order import RetirementQueue
from talos_stacks.lifecycle.node_removal.spec import OMITTED_SETTINGS, Membership
from talos_stacks.lifecycle.unknown import UNKNOWN
from talos_stacks.state.erasures import describe_unconfirmed, erasure_key, may_erase
from talos_stacks.state.properties import MACHINE


class MembershipResource(Resource):
    """A node's membership. The node joins through its machine config, so create and update make no calls.

    The state of a removed node is out of date: its machine may have a new name, and new control planes may have joined.
    So this object remembers the names and control planes from the other nodes' inputs in the current update.
    """

    def __init__(self) -> None:
        """Pulumi diffs or creates the remaining nodes before it deletes any, which fills these in."""
        self._node_at: dict[str, str] = {}
        self._control_planes: list[dict[str, Any]] = []
        self._retiring: tuple[str, ...] = ()
        self._retirements = RetirementQueue()

    def failures(self, inputs: Values) -> Iterable[tuple[str, str]]:
        """Also remember the control planes. Pulumi omits the diff of a Membership whose machine it has replaced."""
        if isinstance(control_planes := inputs.get("controlPlanes"), list):
            self._control_planes = control_planes
        return removal_spec.failures(inputs)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace a membership that has ended. Delete first, so that its leftovers are gone before it rejoins."""
        if inputs.get(removal_spec.MACHINE_URN) is UNKNOWN:
            from talos_stacks.lifecycle.node_removal.order import require_turn  # slow to import

            require_turn(state)
        self._remember(inputs)
        adopted = [MACHINE] if inputs.get(MACHINE) and not state.get(MACHINE) else []
        if inputs.get(HOLD):
            return difference(adopted)
        reasons = removal_spec.replacement_reasons(state, inputs)
        if not reasons and removal_spec.has_moved(state, inputs):
            return difference(["address", *adopted])
        if not reasons and adopted:
            return difference(adopted)
        result = difference(reasons, PropertyDiffKind.UPDATE_REPLACE)
        result.delete_before_replace = True
        return result

    async def create(self, inputs: Values, call: Call) -> Values:
        """Only remember the node."""
        self._remember(inputs)
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Detect whether the node was reset, was reverted to kubeadm, or was removed from etcd."""
        from talos_stacks.engine.plugin import refresh
        from talos_stacks.engine.plugin.unrefreshed import or_stored

        membership = Membership.of(state)
        answer = await refresh.membership(membership, call.credentials, stack=call.stack)
        is_held = bool(state.get(HOLD))
        result = or_stored(answer, None, membership.machine.name, call.report, is_held=is_held, warned=call.warned)
        return {} if result is None else {"stage": None, "etcd": None, **result}

    async def delete(self, state: Values, call: Call) -> None:
        """Remove the node from the cluster. If its machine was only renamed, delete just the old Node."""
        from talos_stacks.lifecycle.node_removal.run import is_up, remove_node, remove_old_name

        control_planes = self._merge_control_planes(state["controlPlanes"])
        settings = {**OMITTED_SETTINGS, **call.removal} if call.removal else {}
        membership = Membership.of({**state, **settings, "controlPlanes": control_planes})
        name = membership.machine.name
        reboot = membership.reboot and name not in membership.powered_off
        membership = replace(membership, health_checks=call.health_checks, retiring=self._retiring, reboot=reboot)
        if name in call.roster.unclaimed:
            call.report(progress.notice(membership.machine, "this stack never configured it, so it is left alone"))
            return
        expected = (call.roster | (membership.roster or Roster())).only([name])
        if expected.identities:
            membership = replace(membership, roster=expected)
        if self._node_at.get(membership.machine.address, name) != name:
            await remove_old_name(membership, call.credentials, call.report)
        elif not may_erase(erasure_key(tokens.MEMBERSHIP, name, membership.machine.address)):
            raise OperationError(describe_unconfirmed(f"{name} ({membership.machine.address})", "reset"))
        elif call.reset_guard:
            await call.reset_guard.remove(membership, call.credentials, call.report)
        elif name in self._retiring:
            async with self._retirements.slot(name, self._retiring, partial(is_up, membership, call.credentials)):
                await remove_node(membership, call.credentials, call.report)
        else:
            await remove_node(membership, call.credentials, call.report)

    def _remember(self, inputs: Values) -> None:
        self._node_at[str(inputs.get("address"))] = str(inputs.get("node"))
        if isinstance(control_planes := inputs.get("controlPlanes"), list):
            self._control_planes = control_planes
        self._retiring = tuple(inputs.get("retiring") or self._retiring)

    def _merge_control_planes(self, recorded: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return the current control planes, plus the stored ones, which may also be being removed.

        Stored kubeadm control planes that the current update no longer has are gone.
        """
        if not self._control_planes:
            return recorded
        names = {node["node"] for node in self._control_planes}  # one of them may have moved
        earlier = (node for node in recorded if not node.get("kubeadm") and node["node"] not in names)
        return [*{node["address"]: node for node in (*earlier, *self._control_planes)}.values()]
