"""Block storage volumes."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(CloudResource):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    replaced_by = frozenset({"instanceVolumeId", "projectId", "zone"})
    importable = ("iops", "sizeInGb")

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Reject shrinking, which the real provider does during a preview."""
        if planned["sizeInGb"] < state["sizeInGb"]:
            raise ProviderError("cannot shrink size_in_gb: it can only grow")
        return super().replacements(state, planned, changed)

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the size."""
        return {"size": planned["sizeInGb"]}
