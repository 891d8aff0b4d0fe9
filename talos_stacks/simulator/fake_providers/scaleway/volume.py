"""Block storage volumes."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.resource import ScalewayResource
from talos_stacks.simulator.fake_providers.scaleway.server import InstanceServer, describe_disks
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(ScalewayResource):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    replaced_by = frozenset({"instanceVolumeId", "projectId", "zone"})

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Shrinking replaces the volume with an empty one (``customDiffCannotShrink`` in the real provider)."""
        shrinks = planned["sizeInGb"] < state["sizeInGb"]
        return [*super().replacements(state, planned, changed), *(["sizeInGb"] if shrinks else [])]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the size and the tags."""
        return {"size": planned["sizeInGb"], "tags": planned.get("tags") or []}

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the volume, and show its size to the Instance."""
        updated = await super().update(resource_id, state, planned, inputs)
        with self._cloud.transaction() as inventory:
            users = [
                key
                for key, entry in inventory.items()
                if entry["kind"] == InstanceServer.kind and resource_id in entry["uses"]
            ]
        for server_id in users:
            await self._cloud.update_disks(server_id, describe_disks)
        return updated
