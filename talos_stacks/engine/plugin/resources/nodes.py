"""The resources of one node: its membership, its Talos release, and the removal of a kubeadm machine.

Deleting a Membership removes its node from the cluster. Updating a Release upgrades Talos, and deleting one changes
nothing on the node. Creating a Departure removes one machine of a kubeadm cluster.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Any, override

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.core import progress, tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.kubeadm_removal import spec as kubeadm_spec
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.node.annotations import marker_in
from talos_stacks.lifecycle.node.spec import HOLD, read_machine
from talos_stacks.lifecycle.node_removal import spec as removal_spec
from talos_stacks.lifecycle.node_removal.order import RetirementQueue
from talos_stacks.lifecycle.node_removal.spec import OMITTED_SETTINGS, Membership
from talos_stacks.lifecycle.talos_upgrade import spec as talos_upgrade_spec
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.state.erasures import describe_unconfirmed, erasure_key, may_erase
from talos_stacks.state.resource import BACK, MACHINE
lazy from talos_stacks.clients.kubernetes import Node
lazy from talos_stacks.engine.plugin import refresh
lazy from talos_stacks.lifecycle.kubeadm_removal.run import is_back, remove_kubeadm_machine
lazy from talos_stacks.lifecycle.node_removal.order import require_turn
lazy from talos_stacks.lifecycle.node_removal.run import is_up, remove_node, remove_old_name
lazy from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node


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

    @override
    def failures(self, inputs: Values) -> Iterable[tuple[str, str]]:
        """Also remember the control planes. Pulumi omits the diff of a Membership whose machine it has replaced."""
        if isinstance(control_planes := inputs.get("controlPlanes"), list):
            self._control_planes = control_planes
        return removal_spec.failures(inputs)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace a membership that has ended. Delete first, so that its leftovers are gone before it rejoins."""
        if inputs.get(removal_spec.MACHINE_URN) is UNKNOWN:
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

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        """Only remember the node."""
        self._remember(inputs)
        return {}

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Detect whether the node was reset, was reverted to kubeadm, or was removed from etcd."""
        membership = Membership.of(state)
        answer = await refresh.membership(membership, call.credentials, stack=call.stack)
        is_held = bool(state.get(HOLD))
        result = refresh.or_stored(
            answer, None, membership.machine.name, call.report, is_held=is_held, warned=call.warned
        )
        return {} if result is None else {"stage": None, "etcd": None, **result}

    @override
    async def delete(self, state: Values, call: Call) -> None:
        """Remove the node from the cluster. If its machine was only renamed, delete just the old Node."""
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


class ReleaseResource(Resource):
    """The Talos version and schematic that a node runs."""

    failures = staticmethod(talos_upgrade_spec.failures)

    def __init__(self) -> None:
        """The Nodes are listed once, for the refresh of all nodes."""
        self._nodes: asyncio.Task[dict[str, Node] | None] | None = None

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Compare the inputs with the state, and reject an unsupported upgrade path."""
        diffs = [] if inputs.get(HOLD) else talos_upgrade_spec.changed(state, inputs)
        if diffs and (problem := talos_upgrade_spec.path_error(state, inputs)):
            raise OperationError(f"{inputs['node']}: cannot install {inputs['version']}: {problem}")
        return difference(diffs)

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt a node that runs the target or is in maintenance mode, and upgrade any other."""
        return await self._upgrade(inputs, call, adopt=True)

    @override
    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        return await self._upgrade(inputs, call, adopt=False)

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Read the node's version and schematic, and detect an interrupted upgrade.

        A cordon is shown as an output but causes no diff, because it is the operator's decision.
        """
        machine = read_machine(state)
        answer = await refresh.release(machine, call.credentials, stack=call.stack)
        live = refresh.or_stored(
            answer, {}, machine.name, call.report, is_held=bool(state.get(HOLD)), warned=call.warned
        )
        if not live:
            return live
        if self._nodes is None:
            self._nodes = asyncio.create_task(
                refresh.kubernetes_nodes(TalosInstallation.of(state).control_planes, call.credentials, call.report)
            )
        nodes = await asyncio.shield(self._nodes)
        if nodes is None:  # without the Nodes, assume that a changed or interrupted upgrade is unfinished
            is_unfinished = bool(talos_upgrade_spec.changed(state, live))
            return {talos_upgrade_spec.UNFINISHED: is_unfinished or None, **live}
        node = nodes.get(state["address"])
        # A cordon without the marker may come from a config change, whose fix must not wait for this resource.
        is_unfinished = bool(node and marker_in(node.annotations))
        cordoned = bool(node and node.unschedulable)
        return {talos_upgrade_spec.UNFINISHED: is_unfinished or None, "cordoned": cordoned or None, **live}

    async def _upgrade(self, inputs: Values, call: Call, *, adopt: bool) -> Values:
        release = replace(TalosInstallation.of(inputs), health_checks=call.health_checks)
        return await upgrade_node(release, call.credentials, call.report, adopt=adopt)


class DepartureResource(Resource):
    """Records that a kubeadm machine was removed. Changing its inputs afterwards has no effect."""

    failures = staticmethod(kubeadm_spec.failures)

    @override
    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace the resource, which repeats the removal, if a refresh found the machine running again."""
        return difference([BACK] if state.get(BACK) else [], PropertyDiffKind.UPDATE_REPLACE)

    @override
    async def create(self, inputs: Values, call: Call) -> Values:
        removal = replace(KubeadmRemoval.of(inputs), health_checks=call.health_checks)
        machine = removal.machine
        if not may_erase(erasure_key(tokens.DEPARTURE, machine.name, machine.address)):
            raise OperationError(describe_unconfirmed(f"{machine.name} ({machine.address})", "removed"))
        await remove_kubeadm_machine(removal, call.credentials, call.report, call.cloud)
        return {}

    @override
    async def read(self, state: Values, call: Call) -> Values:
        """Detect whether the machine was started again."""
        removal = KubeadmRemoval.of(state)
        answer = await is_back(removal, call.credentials)
        back = refresh.or_stored(answer, None, f"the kubeadm node {removal.machine.name}", call.report)
        return {} if back is None else {BACK: back or None}
