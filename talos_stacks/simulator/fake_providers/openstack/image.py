"""Glance images. The real plugin downloads and uploads the whole file; the fake reads only its first bytes."""

import asyncio
import re
from typing import Any

from talos_stacks.simulator.fake_providers import images
from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_FORMATS = ("raw", "qcow2", "iso", "vmdk", "vdi", "ami", "ari", "aki", "vhd")


class Image(CloudResource):
    """An image. It cannot be deleted while a server or volume uses it, as in clouds whose volumes are clones."""

    schema, kind = package.IMAGE, "image"
    replaced_by = frozenset(
        {"containerFormat", "decompress", "diskFormat", "imageId", "imageSourceUrl", "localFilePath", "region"}
    )

    def __init__(self, cloud: Cloud) -> None:
        super().__init__(cloud)
        self._metadata: dict[str, dict[str, Any]] = {}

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

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Check the image's format, and read its Talos version and schematic."""
        url, disk_format = planned["imageSourceUrl"], planned["diskFormat"]
        head, _ = await asyncio.to_thread(images.fetch, url)
        if not planned.get("decompress") and not images.has_signature(disk_format, head):
            raise ProviderError(f"{url}: the file does not begin like a {disk_format} image")
        self._metadata[url] = await asyncio.to_thread(images.read_metadata, url)
        return await super().create(planned, inputs)

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the image's Talos version and schematic."""
        return {"facts": self._metadata.get(planned["imageSourceUrl"]) or inventory[resource_id]["facts"]}
