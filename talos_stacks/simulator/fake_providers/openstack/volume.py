"""Volumes. One that is attached to a server that runs is not seen by its machine, which has the disks it began with."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties


class Volume(Thing):
    """A volume."""

    schema, kind = package.VOLUME, "volume"
    needs = (("imageId", "image"),)
    replaced_by = frozenset(
        {"availabilityZone", "backupId", "consistencyGroupId", "imageId", "region", "snapshotId", "sourceReplica"}
        | {"schedulerHints", "sourceVolId"}
    )
    told = ("availabilityZone", "size", "volumeType")

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse to make it smaller, or larger under a server unless that is said."""
        before = things.get(identity, {}).get("size", planned["size"])
        if planned["size"] < before:
            raise ProviderError(f"new size for extend must be greater than current size ({before} GiB)")
        if planned["size"] > before and users(things, identity) and not planned.get("enableOnlineResize"):
            raise ProviderError(f"volume {planned.get('name')} is in use, and enableOnlineResize is not set")
        return {"size": planned["size"]}


class VolumeAttach(Thing):
    """A volume at a server, one at a time."""

    schema, kind = package.VOLUME_ATTACH, "attachment"
    needs = (
        ("instanceId", "server"),
        ("volumeId", "volume"),
    )
    replaced_by = frozenset(package.VOLUME_ATTACH.inputs) - {"device"}
    told = ("instanceId", "volumeId")

    def identify(self, planned: Properties) -> str:
        """Return the ids of both."""
        return f"{planned['instanceId']}/{planned['volumeId']}"

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Refuse a volume that another server has."""
        if others := users(things, planned["volumeId"], self.kind):
            raise ProviderError(f"volume {planned['volumeId']} is already attached ({others[0]['name']})")
        return {}
