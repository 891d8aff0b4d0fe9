"""Images, which the plugin downloads and uploads: only their first bytes travel here."""

import asyncio
import re
from typing import Any

from talos_stacks.simulator.fake_providers import images
from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_FORMATS = ("raw", "qcow2", "iso", "vmdk", "vdi", "ami", "ari", "aki", "vhd")


class Image(Thing):
    """An image; one that a server or a volume was made from is not deleted, as in clouds whose volumes are clones."""

    schema, kind = package.IMAGE, "image"
    replaced_by = frozenset(
        {"containerFormat", "decompress", "diskFormat", "imageId", "imageSourceUrl", "localFilePath", "region"}
    )

    def __init__(self, cloud: Cloud) -> None:
        """Know nothing of any image yet."""
        super().__init__(cloud)
        self._facts: dict[str, dict[str, Any]] = {}

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse what the provider refuses, and an archive that the cloud would store as it is."""
        url, found = inputs.get("imageSourceUrl"), []
        if inputs["diskFormat"] not in (UNKNOWN, *_FORMATS):
            found.append(Failure("diskFormat", f"diskFormat: must be one of {', '.join(_FORMATS)}"))
        if url is None:
            found.append(Failure("imageSourceUrl", "imageSourceUrl: the lab knows images with an address"))
        elif url is not UNKNOWN and re.search(r"\.(xz|zst|gz)$", url) and not inputs.get("decompress"):
            found.append(Failure("imageSourceUrl", "imageSourceUrl: is an archive, which no server boots"))
        if inputs.get("webDownload") and (inputs.get("decompress") or inputs.get("verifyChecksum")):
            found.append(Failure("webDownload", "webDownload: conflicts with decompress and verifyChecksum"))
        return found

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Look at how the image begins."""
        url, form = planned["imageSourceUrl"], planned["diskFormat"]
        head, _ = await asyncio.to_thread(images.fetch, url)
        if not planned.get("decompress") and not images.looks_like(form, head):
            raise ProviderError(f"{url}: the file does not begin like a {form} image")
        self._facts[url] = await asyncio.to_thread(images.facts, url)
        return await super().create(planned, inputs)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember what is in it."""
        return {"facts": self._facts.get(planned["imageSourceUrl"]) or things[identity]["facts"]}
