"""Volumes of block storage."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(Thing):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    replaced_by = frozenset({"instanceVolumeId", "projectId", "zone"})
    told = ("iops", "sizeInGb")

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Refuse to make it smaller, as the provider does in a preview."""
        if planned["sizeInGb"] < state["sizeInGb"]:
            raise ProviderError("cannot shrink size_in_gb: it can only grow")
        return super().replacements(state, planned, changed)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember its size."""
        return {"size": planned["sizeInGb"]}
