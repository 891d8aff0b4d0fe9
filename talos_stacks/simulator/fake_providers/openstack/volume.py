"""Cinder volumes, and their attachments to servers."""

from string import ascii_lowercase
from types import MappingProxyType
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.resource import OpenStackResource
from talos_stacks.simulator.fake_providers.openstack.server import describe_disks, require_unlocked
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(OpenStackResource):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    references = (("imageId", "image"),)
    replaced_by = frozenset(
        {"availabilityZone", "backupId", "consistencyGroupId", "imageId", "region", "snapshotId", "sourceReplica"}
        | {"schedulerHints", "sourceVolId"}
    )
    defaults = MappingProxyType({"volumeRetypePolicy": "never"})
    cloud_defaults = MappingProxyType({"availabilityZone": "nova", "volumeType": "__DEFAULT__"})
    unread = ("enableOnlineResize",)
    optional_computed = ("metadata",)

    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return the volume's attachment."""
        return {
            "attachments": [
                {"id": resource_id, "instanceId": entry["uses"][0], "device": entry.get("device")}
                for entry in dependents(inventory, resource_id, VolumeAttach.kind)
            ]
        }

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

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the volume, and show its size to the server."""
        updated = await super().update(resource_id, state, planned, inputs)
        with self._cloud.transaction() as inventory:
            attachments = dependents(inventory, resource_id, VolumeAttach.kind)
        for attachment in attachments:
            await self._cloud.update_disks(attachment["uses"][0], describe_disks)
        return updated


class VolumeAttach(OpenStackResource):
    """The attachment of a volume to a server. A volume has at most one."""

    schema, kind = package.VOLUME_ATTACH, "attachment"
    references = (
        ("instanceId", "server"),
        ("volumeId", "volume"),
    )
    replaced_by = frozenset(package.VOLUME_ATTACH.inputs) - {"device"}
    cloud_defaults = MappingProxyType({})
    optional_computed = ("device",)

    def new_id(self, planned: Properties) -> str:
        """Return ``SERVER/VOLUME``."""
        return f"{planned['instanceId']}/{planned['volumeId']}"

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a locked server and a volume that is already attached, and choose the device."""
        require_unlocked(planned["instanceId"], inventory)
        if others := dependents(inventory, planned["volumeId"], self.kind):
            raise ProviderError(f"volume {planned['volumeId']} is already attached ({others[0]['name']})")
        taken = {entry.get("device") for entry in dependents(inventory, planned["instanceId"], self.kind)}
        return {"device": next(device for letter in ascii_lowercase[1:] if (device := f"/dev/vd{letter}") not in taken)}

    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return the device."""
        return {"device": inventory[resource_id].get("device")}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Attach the volume."""
        created = await super().create(planned, inputs)
        await self._cloud.update_disks(planned["instanceId"], describe_disks)
        return created

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Detach the volume, unless the server is locked."""
        with self._cloud.transaction() as inventory:
            require_unlocked(state["instanceId"], inventory)
        await super().delete(resource_id, state)
        await self._cloud.update_disks(state["instanceId"], describe_disks)
