"""Secrets and their versions. The lab keeps digests of what is in them."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.database import digest
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties


class Secret(Thing):
    """A secret, which is empty until it has a version."""

    schema, kind = package.SECRET, "secret"
    replaced_by = frozenset({"projectId", "region", "type"})


class Version(Thing):
    """What a secret has since some time."""

    schema, kind = package.SECRET_VERSION, "secret version"
    needs = (("secretId", "secret"),)
    replaced_by = frozenset({"data", "dataWoVersion", "region", "secretId"})
    computed = ("revision",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want data that the state has: of the other it is not known whether the plugin sends it."""
        return [] if "data" in inputs else [Failure("data", "data: the lab knows versions with it")]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Come after all others."""
        before = [each["revision"] for each in users(things, planned["secretId"], self.kind)]
        known = things.get(identity, {"revision": max(before, default=0) + 1})
        return {"revision": known["revision"], "data": digest(planned["data"])}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Tell its number."""
        identity, made = await super().create(planned, inputs)
        with self._cloud.change() as things:
            return identity, {**made, "revision": str(things[identity]["revision"])}
