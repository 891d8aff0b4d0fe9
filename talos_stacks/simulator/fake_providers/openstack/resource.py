"""The base class of the fake OpenStack resources."""

import copy
from collections.abc import Collection, Mapping
from typing import override

from talos_stacks.simulator.fake_providers.cloud import Cloud, CloudResource, Inventory
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

PROJECT = "1ab00000000040008000000000000000"
"""The ID of the lab's only project."""
_SETS = ("allowedAddressPairs", "securityGroupIds")


class OpenStackResource(CloudResource):
    """A resource whose inputs the cloud stores, in the ``state`` of its inventory entry."""

    #: What the cloud fills in unless the inputs set it.
    cloud_defaults: Mapping[str, Value] = frozendict({"tenantId": PROJECT})
    #: The inputs that the provider never reads. A refresh keeps them, and an import lacks them.
    unread: Collection[str] = ()
    #: The inputs that the provider computes if they are not set, besides those in ``cloud_defaults``.
    optional_computed: Collection[str] = ()

    def __init__(self, cloud: Cloud) -> None:
        super().__init__(cloud)
        self.is_autonamed = "name" in self.schema.inputs
        self.importable = tuple(sorted(self.schema.inputs.keys() - {"name", "region", *self.unread}))
        self.optional_computed = {"region", *self.cloud_defaults, *self.optional_computed}

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the stored order of each set."""
        planned = await super().plan(state, inputs)
        for name in _SETS:
            new, old = planned.get(name), (state or {}).get(name)
            if isinstance(new, list) and isinstance(old, list) and _members(new) == _members(old):
                planned[name] = old
        return planned

    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return the attributes that the cloud derives, also from other resources."""
        return {}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        resource_id, created = await super().create(planned, inputs)
        return resource_id, self._read(resource_id, created)

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        return None if await super().read(resource_id, state) is None else self._read(resource_id, state)

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        _, state = await super().import_resource(resource_id)
        return resource_id, dict.fromkeys(self.unread) | self._read(resource_id, state)

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        return self._read(resource_id, await super().update(resource_id, state, planned, inputs))

    def _read(self, resource_id: str, state: Properties) -> Properties:
        with self._cloud.transaction() as inventory:
            entry = inventory[resource_id]
            stored = {name: value for name, value in entry.get("state", {}).items() if name in self.importable}
            known = {name: value for name, value in state.items() if value is not UNKNOWN}
            name = {"name": entry["name"]} if "name" in state else {}
            result = {**copy.deepcopy(dict(self.cloud_defaults)), **known, **stored, **name}
            return result | self.report(resource_id, result, inventory)


def _members(items: list[Value]) -> set[Value]:
    return {item["ipAddress"] if isinstance(item, dict) else item for item in items}
