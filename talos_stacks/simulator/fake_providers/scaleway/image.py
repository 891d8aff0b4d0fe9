"""Images: a file in object storage becomes a snapshot, and that an image. What fails on the way fails silently."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.images import label

_GOOD, _BAD = "available", "error"


class Bucket(Thing):
    """A bucket of the lab's object storage."""

    schema, kind = package.BUCKET, "bucket"
    replaced_by = frozenset({"name", "objectLockEnabled", "projectId", "region"})
    _cloud: Cloud

    def identify(self, planned: Properties) -> str:
        """Return its name in its region."""
        return f"{planned['region']}/{planned['name']}"

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Make it there."""
        identity, made = await super().create(planned, inputs)
        await self._cloud.storage.create(made["name"])
        return identity, made

    async def delete(self, identity: str, state: Properties) -> None:
        """Take it away, with what is in it only where that was said."""
        await self._cloud.storage.delete(state["name"], force=bool(state.get("forceDestroy")))
        await super().delete(identity, state)


class Snapshot(Thing):
    """A snapshot that is imported from a bucket. The provider waits until that is over, and asks no more."""

    schema, kind = package.SNAPSHOT, "snapshot"
    replaced_by = frozenset({"import", "projectId", "zone"})
    _cloud: Cloud

    def __init__(self, cloud: Cloud) -> None:
        """Know nothing of any file yet."""
        super().__init__(cloud)
        self._facts: dict[tuple[str, str], dict[str, Any]] = {}

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want a file: the lab has no snapshots of volumes."""
        return [] if "import" in inputs else [Failure("import", "import: the lab knows snapshots that are imported")]

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Look into the file. Where the lab allows no import, that fails, and nobody says so."""
        self._cloud.authorize(planned)
        file = planned["import"]["bucket"], planned["import"]["key"]
        found = label(await self._cloud.storage.read(*file))
        self._facts[file] = {} if self._cloud.limit("import") == 0 else found
        return await super().create(planned, inputs)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember what is in it, and whether the import went well."""
        file = planned["import"]["bucket"], planned["import"]["key"]
        found = self._facts[file] if file in self._facts else things[identity]["facts"]
        return {"facts": found, "tags": planned.get("tags") or []}


class Image(Thing):
    """An image of a snapshot, which stays as long."""

    schema, kind = package.IMAGE, "image"
    needs = (("rootVolumeId", "snapshot"),)
    replaced_by = frozenset({"projectId", "rootVolumeId", "zone"})
    computed = ("state",)

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take over what is in the snapshot."""
        return {"facts": things[planned["rootVolumeId"]]["facts"], "tags": planned.get("tags") or []}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """End well whatever the snapshot is: only the state tells."""
        identity, made = await super().create(planned, inputs)
        with self._cloud.change() as things:
            return identity, {**made, "state": _GOOD if things[identity]["facts"] else _BAD}


def bootable(image: dict[str, Any]) -> None:
    """Raise what Scaleway answers where an Instance is made from an image that is in error."""
    if not image["facts"]:
        raise ProviderError(f"image {image['name']} is not available")
