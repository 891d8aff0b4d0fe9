"""Secret Manager secrets and their versions. The inventory has only hashes of their data."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.database import digest
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties


class Secret(CloudResource):
    """A secret, which is empty until it has a version."""

    schema, kind = package.SECRET, "secret"
    replaced_by = frozenset({"projectId", "region", "type"})


class Version(CloudResource):
    """A version of a secret."""

    schema, kind = package.SECRET_VERSION, "secret version"
    references = (("secretId", "secret"),)
    replaced_by = frozenset({"data", "dataWoVersion", "region", "secretId"})
    computed = ("revision",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require ``data``. Whether the real plugin sends its write-only variant is unverified."""
        return [] if "data" in inputs else [Failure("data", "data: required in the lab")]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Assign the next revision number."""
        revisions = [version["revision"] for version in dependents(inventory, planned["secretId"], self.kind)]
        current = inventory.get(resource_id, {"revision": max(revisions, default=0) + 1})
        return {"revision": current["revision"], "data": digest(planned["data"])}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the version, and return its revision."""
        resource_id, created = await super().create(planned, inputs)
        with self._cloud.transaction() as inventory:
            return resource_id, {**created, "revision": str(inventory[resource_id]["revision"])}
