"""Images. A file in object storage is imported as a snapshot, which becomes an image. A failed import is silent."""

from typing import Any, override

from pulumiverse_scaleway import block, instance
from pulumiverse_scaleway import object as storage

from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.scaleway.resource import ScalewayResource, derived_uuid
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.image_factory.images import read_label

_AVAILABLE, _ERROR = "available", "error"


class Bucket(ScalewayResource):
    """A bucket in the lab's object storage."""

    schema, kind = resource_schema(storage.Bucket), "bucket"
    replaced_by = frozenset({"name", "objectLockEnabled", "projectId", "region"})
    plan_defaults = frozendict({"acl": "private"})
    optional_computed = ("lifecycleRules.id", "versioning")
    unreadable = frozenset({"acl", "forceDestroy"})

    @override
    def new_id(self, planned: Properties) -> str:
        return f"{planned['region']}/{planned['name']}"

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Return the URLs, and name each lifecycle rule."""
        host, rules = f"s3.{planned['region']}.scw.cloud", enumerate(planned.get("lifecycleRules") or ())
        return {
            "apiEndpoint": f"https://{host}",
            "endpoint": f"https://{planned['name']}.{host}",
            "lifecycleRules": [{"id": derived_uuid(resource_id, str(index))} | rule for index, rule in rules],
            "versioning": {"enabled": False} | (planned.get("versioning") or {}),
        }

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the bucket on the S3 server too."""
        resource_id, created = await super().create(planned, inputs)
        await self._cloud.storage.create(created["name"])
        return resource_id, created

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the bucket. One that is not empty needs ``forceDestroy``."""
        await self._cloud.storage.delete(state["name"], force=bool(state.get("forceDestroy")))
        await super().delete(resource_id, state)


class Snapshot(ScalewayResource):
    """A snapshot imported from a bucket. The provider waits for the import, but does not check its result."""

    schema, kind = resource_schema(block.Snapshot), "snapshot"
    replaced_by = frozenset({"import", "projectId", "zone"})
    unreadable = frozenset({"import"})

    def __init__(self, cloud: Cloud) -> None:
        super().__init__(cloud)
        self._labels: dict[tuple[str, str], dict[str, Any]] = {}

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require ``import``, since snapshots of volumes are not simulated."""
        return [] if "import" in inputs else [Failure("import", "import: the lab only simulates imported snapshots")]

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Read the file's label. With the quota ``import=0``, the import fails silently."""
        self._cloud.authorize(planned)
        file = planned["import"]["bucket"], planned["import"]["key"]
        image_label = read_label(await self._cloud.storage.read(*file))
        self._labels[file] = {} if self._cloud.limit("import") == 0 else image_label
        return await super().create(planned, inputs)

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the image's label, which is empty after a failed import."""
        file = planned["import"]["bucket"], planned["import"]["key"]
        image_label = self._labels[file] if file in self._labels else inventory[resource_id]["facts"]
        return {"facts": image_label, "tags": planned.get("tags") or []}


class Image(ScalewayResource):
    """An image. Its snapshot cannot be deleted while it exists."""

    schema, kind = resource_schema(instance.Image), "image"
    references = (("rootVolumeId", "snapshot"),)
    replaced_by = frozenset({"projectId", "rootVolumeId", "zone"})
    computed = ("state",)
    defaults = frozendict({"architecture": "x86_64"})

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        facts, architecture = inventory[planned["rootVolumeId"]]["facts"], planned["architecture"]
        return {"facts": facts, "architecture": architecture, "tags": planned.get("tags") or []}

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Succeed even for a broken snapshot. Only the ``state`` output shows the error."""
        return {
            "state": _AVAILABLE if inventory[resource_id]["facts"] else _ERROR,
            "rootVolumes": [{"id": planned["rootVolumeId"], "volumeType": "sbs_snapshot"}],
        }


def check_bootable(image: dict[str, Any]) -> None:
    """Raise Scaleway's error for creating an Instance from an image in the error state."""
    if not image["facts"]:
        raise ProviderError(f"image {image['name']} is not available")
