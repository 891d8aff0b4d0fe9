"""The Release resource, whose update upgrades Talos on one node. Deleting it changes nothing on the node."""

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from pulumi.provider.experimental.provider import DiffResponse

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.node.annotations import marker_in
from talos_stacks.lifecycle.node.spec import HOLD, read_machine
from talos_stacks.lifecycle.talos_upgrade import spec as talos_upgrade_spec
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation

if TYPE_CHECKING:
    from talos_stacks.clients.kubernetes import Node  # slow to import, and a preview does not need it


class ReleaseResource(Resource):
    """The Talos version and schematic that a node runs."""

    failures = staticmethod(talos_upgrade_spec.failures)

    def __init__(self) -> None:
        """The Nodes are listed once, for the refresh of all nodes."""
        self._nodes: asyncio.Task[dict[str, Node] | None] | None = None

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Compare the inputs with the state, and reject an unsupported upgrade path."""
        diffs = [] if inputs.get(HOLD) else talos_upgrade_spec.changed(state, inputs)
        if diffs and (problem := talos_upgrade_spec.path_error(state, inputs)):
            raise OperationError(f"{inputs['node']}: cannot install {inputs['version']}: {problem}")
        return difference(diffs)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt a node that runs the target or is in maintenance mode, and upgrade any other."""
        return await self._upgrade(inputs, call, adopt=True)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Upgrade the node, or resume its upgrade."""
        return await self._upgrade(inputs, call, adopt=False)

    async def read(self, state: Values, call: Call) -> Values:
        """Read the node's version and schematic, and detect an interrupted upgrade.

        A cordon is shown as an output but causes no diff, because it is the operator's decision.
        """
        from talos_stacks.engine.plugin import refresh
        from talos_stacks.engine.plugin.unrefreshed import or_stored

        machine = read_machine(state)
        answer = await refresh.release(machine, call.credentials, stack=call.stack)
        live = or_stored(answer, {}, machine.name, call.report, is_held=bool(state.get(HOLD)), warned=call.warned)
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
        from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node

        release = replace(TalosInstallation.of(inputs), health_checks=call.health_checks)
        return await upgrade_node(release, call.credentials, call.report, adopt=adopt)
