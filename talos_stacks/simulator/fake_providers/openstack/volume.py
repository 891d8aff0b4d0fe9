"""Cinder volumes. A running machine keeps the disks it booted with, and does not see a newly attached volume."""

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
    importable = ("availabilityZone", "size", "volumeType")

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject shrinking, and growing an attached volume without ``enableOnlineResize``."""
        before = inventory.get(resource_id, {}).get("size", planned["size"])
        if planned["size"] < before:
            raise ProviderError(f"new size for extend must be greater than current size ({before} GiB)")
        if planned["size"] > before and dependents(inventory, resource_id) and not planned.get("enableOnlineResize"):
            raise ProviderError(f"volume {planned.get('name')} is in use, and enableOnlineResize is not set")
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
