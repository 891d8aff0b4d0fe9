"""Glance images, Cinder volumes, and the attachments of volumes to servers."""

import asyncio
import hashlib
import re
from string import ascii_lowercase
from typing import Any, override

from pulumi_openstack import blockstorage, compute, images

from talos_stacks.simulator.fake_providers import machines
from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT, OpenStackResource
from talos_stacks.simulator.fake_providers.openstack.server import describe_disks, require_unlocked
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_FORMATS = ("raw", "qcow2", "iso", "vmdk", "vdi", "ami", "ari", "aki", "vhd")


class Image(OpenStackResource):
    """An image. It cannot be deleted while a server or volume uses it, as in clouds whose volumes are clones."""

    schema, kind = resource_schema(images.Image), "image"
    replaced_by = frozenset(
        {"containerFormat", "decompress", "diskFormat", "imageId", "imageSourceUrl", "localFilePath", "region"}
    )
    # The real default is in the user's home folder.
    defaults = frozendict({"imageCachePath": "~/.terraform/image_cache", "visibility": "private"})
    cloud_defaults = frozendict({"owner": PROJECT, "schema": "/v2/schemas/image", "status": "active"})
    unread = ("decompress", "imageCachePath", "imageSourceUrl", "localFilePath", "verifyChecksum", "webDownload")
    optional_computed = ("imageId", "properties")

    def __init__(self, cloud: Cloud) -> None:
        super().__init__(cloud)
        self._metadata: dict[str, dict[str, Any]] = {}

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider rejects, and a compressed file that the cloud would store without unpacking."""
        url, failures = inputs.get("imageSourceUrl"), []
        if inputs["diskFormat"] not in (UNKNOWN, *_FORMATS):
            failures.append(Failure("diskFormat", f"diskFormat: must be one of {', '.join(_FORMATS)}"))
        if url is None:
            failures.append(Failure("imageSourceUrl", "imageSourceUrl: the lab only simulates images from a URL"))
        elif url is not UNKNOWN and re.search(r"\.(xz|zst|gz)$", url) and not inputs.get("decompress"):
            failures.append(Failure("imageSourceUrl", "imageSourceUrl: a server cannot boot a compressed image"))
        if inputs.get("webDownload") and (inputs.get("decompress") or inputs.get("verifyChecksum")):
            failures.append(Failure("webDownload", "webDownload: conflicts with decompress and verifyChecksum"))
        return failures

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Check the image's format, and read its Talos version and schematic."""
        url, disk_format = planned["imageSourceUrl"], planned["diskFormat"]
        head, size = await asyncio.to_thread(machines.fetch, url)
        if not planned.get("decompress") and not machines.has_signature(disk_format, head):
            raise ProviderError(f"{url}: the file does not begin like a {disk_format} image")
        self._metadata[url] = {**await asyncio.to_thread(machines.read_metadata, url), "size": size}
        return await super().create(planned, inputs)

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"facts": self._metadata.get(planned["imageSourceUrl"]) or inventory[resource_id]["facts"]}

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return what Glance adds. The digests are those of the ID, because the lab does not read the whole file."""
        digest = hashlib.sha512(resource_id.encode()).hexdigest()
        return {
            "checksum": digest[:32],
            "file": f"/v2/images/{resource_id}/file",
            "imageId": resource_id,
            "properties": {**(state.get("properties") or {}), "os_hash_algo": "sha512", "os_hash_value": digest},
            "sizeBytes": inventory[resource_id]["facts"].get("size"),
        }


class Volume(OpenStackResource):
    schema, kind = resource_schema(blockstorage.Volume), "volume"
    references = (("imageId", "image"),)
    replaced_by = frozenset(
        {"availabilityZone", "backupId", "consistencyGroupId", "imageId", "region", "snapshotId", "sourceReplica"}
        | {"schedulerHints", "sourceVolId"}
    )
    defaults = frozendict({"volumeRetypePolicy": "never"})
    cloud_defaults = frozendict({"availabilityZone": "nova", "volumeType": "__DEFAULT__"})
    unread = ("enableOnlineResize",)
    optional_computed = ("metadata",)

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {
            "attachments": [
                {"id": resource_id, "instanceId": entry["uses"][0], "device": entry.get("device")}
                for entry in dependents(inventory, resource_id, VolumeAttach.kind)
            ]
        }

    @override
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

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        updated = await super().update(resource_id, state, planned, inputs)
        with self._cloud.transaction() as inventory:
            attachments = dependents(inventory, resource_id, VolumeAttach.kind)
        for attachment in attachments:
            await self._cloud.update_disks(attachment["uses"][0], describe_disks)
        return updated


class VolumeAttach(OpenStackResource):
    """The attachment of a volume to a server. A volume has at most one."""

    schema, kind = resource_schema(compute.VolumeAttach), "attachment"
    references = (("instanceId", "server"), ("volumeId", "volume"))
    replaced_by = frozenset(schema.inputs) - {"device"}
    cloud_defaults = frozendict()
    optional_computed = ("device",)

    @override
    def new_id(self, planned: Properties) -> str:
        return f"{planned['instanceId']}/{planned['volumeId']}"

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Reject a locked server and a volume that is already attached, and choose the device."""
        require_unlocked(planned["instanceId"], inventory)
        if others := dependents(inventory, planned["volumeId"], self.kind):
            raise ProviderError(f"volume {planned['volumeId']} is already attached ({others[0]['name']})")
        taken = {entry.get("device") for entry in dependents(inventory, planned["instanceId"], self.kind)}
        return {"device": next(device for letter in ascii_lowercase[1:] if (device := f"/dev/vd{letter}") not in taken)}

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"device": inventory[resource_id].get("device")}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        created = await super().create(planned, inputs)
        await self._cloud.update_disks(planned["instanceId"], describe_disks)
        return created

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        with self._cloud.transaction() as inventory:
            require_unlocked(state["instanceId"], inventory)
        await super().delete(resource_id, state)
        await self._cloud.update_disks(state["instanceId"], describe_disks)
