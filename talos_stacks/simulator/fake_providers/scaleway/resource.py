"""The base class of the fake Scaleway resources."""

import uuid
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import override

from talos_stacks.simulator.fake_providers.cloud import CloudResource, Inventory
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.terraform import with_stored_zeros
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

_ORGANIZATION = "0f3a7c52-6d1e-4b89-a2c4-91e5d8b7f603"
_TIMES = ("createdAt", "creationDate", "modificationDate", "updatedAt")
PRIVATE_IPS = ("privateIps.address", "privateIps.id")
"""The attributes of ``privateIps``, which is an input in the schema, although all of them are computed."""


class ScalewayResource(CloudResource):
    """A resource whose outputs are its inputs, with what Scaleway adds to them."""

    _cloud: Cloud
    constants: Mapping[str, Value] = frozendict()
    """The outputs that every resource of this type has, unless its inputs set them."""
    spellings: Mapping[str, Callable[[Value], Value]] = frozendict()
    """How the state spells an input, by its name. The provider finds no difference between two spellings."""
    unreadable: frozenset[str] = frozenset()
    """The inputs that the API does not report. The inventory does not have them, and neither does an import."""
    not_imported: tuple[str, ...] = ()
    """The paths that an import leaves out of the inputs, because they are only computed or conflict with another."""
    enums: tuple[str, ...] = ()
    """The inputs whose default has a Go type of its own. The bridge does not recognize it, so an import keeps it."""

    def __init__(self, cloud: Cloud) -> None:
        super().__init__(cloud)
        self.is_autonamed = "name" in self.schema.inputs
        self.optional_computed = {*self.optional_computed, *self.constants}

    @override
    def can_refer_to(self, resource_id: str, target: str) -> bool:
        """The provider sends an id without its location, and a zone finds only its own resources and its region's."""
        return "zone" not in self.schema.inputs or is_visible(target, resource_id.partition("/")[0])

    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Return the outputs that Scaleway chooses or derives. The resource is in the inventory already."""
        return {}

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the state's spelling of each input that has not changed."""
        planned, stored = await super().plan(state, inputs), state or {}
        new, old = self._respelled(planned), self._respelled(stored)
        same = (name for name in new if name in old and with_stored_zeros(new[name], old[name]) == old[name])
        return planned | {name: stored[name] for name in same}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the resource, and return it as the provider reads it back."""
        resource_id, created = await super().create(planned, inputs)
        return resource_id, created | self._reported(resource_id)

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        return None if await super().read(resource_id, state) is None else state | self._reported(resource_id)

    @override
    def adjust_imported_inputs(self, inputs: Properties, state: Properties) -> Properties:
        """Apply ``not_imported`` and ``enums``."""
        for path in self.not_imported:
            inputs = _without(inputs, path)
        return inputs | {name: state[name] for name in self.enums}

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Send what has changed, so that other changes in the cloud stay, and return what the cloud has then."""
        kept = {
            name: value for name, value in self._reported(resource_id).items() if state.get(name) == planned.get(name)
        }
        spelled = {name: inputs[name] for name in self.spellings if name in inputs}
        await super().update(resource_id, state, planned | kept | spelled, inputs)
        return planned | self._reported(resource_id)

    @override
    def _store(self, resource_id: str, planned: Properties, inventory: Inventory) -> None:
        super()._store(resource_id, planned, inventory)
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        common = {**dict.fromkeys(_TIMES, now), "organizationId": _ORGANIZATION, "srn": f"srn://lab/{resource_id}"}
        state: Properties = {name: value for name, value in common.items() if name in self.schema.outputs}
        state |= {**self.constants, **planned, **self._respelled(planned)}
        state |= self.assigned(resource_id, state, inventory)
        inventory[resource_id]["state"] = {
            name: value
            for name, value in state.items()
            if name not in {"id", *self.unreadable} and value is not UNKNOWN
        }

    def _reported(self, resource_id: str) -> Properties:
        with self._cloud.transaction() as inventory:
            return dict(inventory.get(resource_id, {}).get("state", {}))

    def _respelled(self, values: Properties) -> Properties:
        names = (name for name in self.spellings if values.get(name) not in (None, UNKNOWN))
        return {name: self.spellings[name](values[name]) for name in names}


def _without(value: Value, path: str) -> Value:
    """Return an object without the attribute at a path, or a list of objects without it in each."""
    if isinstance(value, list):
        return [_without(item, path) for item in value]
    name, _, rest = path.partition(".")
    return {key: _without(item, rest) if key == name else item for key, item in value.items() if key != path}


def is_visible(resource_id: str, location: str) -> bool:
    """Return whether a resource is in a location, or in the region of that zone."""
    return location.startswith(resource_id.partition("/")[0])


def uuid_of(resource_id: str) -> str:
    return resource_id.rpartition("/")[2]


def derived_uuid(resource_id: str, part: str) -> str:
    """Return the id of a part that has no entry in the inventory, such as a subnet or a root volume."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"{resource_id}/{part}"))


def with_bare_ids(key: str) -> Callable[[Value], Value]:
    """Return the spelling of a list of blocks in which the id under ``key`` has no region."""
    return lambda blocks: [
        block | {key: uuid_of(block[key])} if isinstance(block.get(key), str) else block for block in blocks
    ]


def mac(resource_id: str) -> str:
    return "02:00:00:" + ":".join(uuid_of(resource_id)[index : index + 2] for index in (0, 2, 4))
