"""The release of a machine as a resource: create and update upgrade it, delete leaves it as it is."""

import asyncio
from typing import TYPE_CHECKING

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.annotations import marker_in
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.talos_upgrade import spec as release
from talos_stacks.lifecycle.talos_upgrade.spec import Release

if TYPE_CHECKING:
    from talos_stacks.clients.kubernetes import Node  # a preview goes without


class ReleaseResource(Resource):
    """What Talos a machine runs."""

    failures = staticmethod(release.failures)

    def __init__(self) -> None:
        """Ask nobody yet: one list of Nodes serves the refresh of all machines."""
        self._nodes: asyncio.Task[dict[str, Node] | None] | None = None

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what changes, from what is on record or was seen; refuse a step that Talos does not take."""
        if release.is_new(state):
            return difference(["stage"], PropertyDiffKind.DELETE_REPLACE)
        found = release.changed(state, inputs)
        if found and (why := release.path_refusal(state, inputs)):
            raise Refused(f"{inputs['node']}: cannot be given {inputs['version']}: {why}")
        return difference(found)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt what runs where it is what is wanted, or is on the disk of one that joins; otherwise bring it there."""
        return await self._bring(inputs, call, adopt=True)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Bring the machine to what is wanted, from wherever it is."""
        return await self._bring(inputs, call, adopt=False)

    async def read(self, state: Values, call: Call) -> Values:
        """Say what the machine runs and whether a run left it half way, or that it waits for a configuration.

        Whether its Node is cordoned is shown, and is no difference: that is a person's to decide.
        """
        from talos_stacks.lifecycle.provider import refresh as refreshing
        from talos_stacks.lifecycle.talos_upgrade.interrupted import nodes_by_address

        found = await refreshing.release(Machine(state["node"], state["address"]), call.credentials)
        if "version" not in found:
            return found
        if self._nodes is None:
            self._nodes = asyncio.create_task(nodes_by_address(Release.of(state).control_planes, call.credentials))
        nodes = await asyncio.shield(self._nodes)
        if nodes is None:  # a machine that has changed, or was half way, is looked at again
            half_way = bool(release.changed(state, {"address": state["address"], **found}))
            return {"stage": None, release.UNFINISHED: half_way or None, **found}
        node = nodes.get(state["address"])
        # A cordon alone may be that of a configuration, whose correction must not wait behind this.
        half_way = bool(node and marker_in(node.annotations))
        cordoned = bool(node and node.unschedulable)
        return {"stage": None, release.UNFINISHED: half_way or None, "cordoned": cordoned or None, **found}

    async def _bring(self, inputs: Values, call: Call, *, adopt: bool) -> Values:
        from talos_stacks.lifecycle.talos_upgrade.run import bring

        return await bring(Release.of(inputs), call.credentials, call.report, adopt=adopt)
