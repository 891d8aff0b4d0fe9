"""Cinder volumes. A running machine keeps the disks it booted with, and does not see a newly attached volume."""

from types import MappingProxyType
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(CloudResource):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    references = (("imageId", "image"),)
    replaced_by = frozenset(
        {"availabilityZone", "backupId", "consistencyGroupId", "imageId", "region", "snapshotId", "sourceReplica"}
        | {"schedulerHints", "sourceVolId"}
    )
    importable = ("availabilityZone", "backupId", "description", "size", "snapshotId", "sourceVolId", "volumeType")
    defaults = MappingProxyType({"volumeRetypePolicy": "never"})

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the zone and the type that Cinder chose."""
        computed = {name: value for name, value in (state or {}).items() if name in ("availabilityZone", "volumeType")}
        return {**self.defaults, **computed, **await super().plan(state, inputs)}

    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return what Cinder reports."""
        if await super().read(resource_id, state) is None:
            return None
        with self._cloud.transaction() as inventory:
            return {**state, **inventory[resource_id].get("state", {})}

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Return the defaults, which the provider also sets in an import."""
        return dict(self.defaults)

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject shrinking, exceeding the quota, and growing an attached volume without ``enableOnlineResize``."""
        before = inventory.get(resource_id, {}).get("size", planned["size"])
        if planned["size"] < before:
            raise ProviderError(f"new size for extend must be greater than current size ({before} GiB)")
        if planned["size"] > before and dependents(inventory, resource_id) and not planned.get("enableOnlineResize"):
            raise ProviderError(f"volume {planned.get('name')} is in use, and enableOnlineResize is not set")
        sizes = {other: entry.get("size", 0) for other, entry in inventory.items() if entry["kind"] == self.kind}
        requested, quota = planned["size"] - sizes.get(resource_id, 0), self._cloud.limit("gigabytes")
        if requested and quota is not None and sum(sizes.values()) + requested > quota:  # recorded from Cinder 29
            raise ProviderError(
                "VolumeSizeExceedsAvailableQuota: Requested volume or snapshot exceeds allowed gigabytes quota."
                f" Requested {requested}G, quota is {quota}G and {sum(sizes.values())}G has been consumed."
            )
        return {"size": planned["size"]}


class VolumeAttach(CloudResource):
    """The attachment of a volume to a server. A volume has at most one."""

    schema, kind = package.VOLUME_ATTACH, "attachment"
    references = (
        ("instanceId", "server"),
        ("volumeId", "volume"),
    )
    replaced_by = frozenset(package.VOLUME_ATTACH.inputs) - {"device"}
    importable = ("instanceId", "volumeId")

    def new_id(self, planned: Properties) -> str:
        """Return ``SERVER/VOLUME``."""
        return f"{planned['instanceId']}/{planned['volumeId']}"

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a volume that is already attached."""
        if others := dependents(inventory, planned["volumeId"], self.kind):
            raise ProviderError(f"volume {planned['volumeId']} is already attached ({others[0]['name']})")
        return {}
