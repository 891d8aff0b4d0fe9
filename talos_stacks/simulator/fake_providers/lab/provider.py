"""Machines that get their addresses when they are created, and that lose their power without a warning."""

import asyncio
import uuid
from ipaddress import ip_network
from typing import Any, override

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.simulator.fake_providers import machines
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.resource import Provider, ProviderError, Resource, by_token
from talos_stacks.simulator.fake_providers.schema import MapOf, Property, ResourceSchema, Scalar
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_STRING = Scalar("string")
_FIRST_LEASE = 100
"""The position in the network of the first address to lease. Lower ones are for VIPs and fixed addresses."""


def _schema(kind: str, *properties: Property) -> ResourceSchema:
    by_name = {item.name: item for item in properties}
    return ResourceSchema(f"lab:index:{kind}", by_name, by_name)


class Disk(Resource):
    """A resource without an effect, whose replacement replaces the machine that has its ID."""

    schema = _schema("Disk", Property("image", _STRING, required=True))
    replaced_by = frozenset({"image"})

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        return str(uuid.uuid4()), planned


class Machine(Resource):
    """A simulated machine in maintenance mode.

    Its ID is its name in the lab and in the journal: ``cp-1.1``, and ``cp-1.2`` for the next one named ``cp-1``.
    """

    schema = _schema(
        "Machine",
        Property("name", _STRING, required=True),
        Property("network", _STRING, required=True),
        Property("image", _STRING, required=True),
        Property("address", _STRING),
        Property("publicNetwork", _STRING),
        Property("publicAddress", _STRING),
        Property("disk", _STRING),
        Property("size", _STRING),
        Property("labels", MapOf(_STRING)),
    )
    replaced_by = frozenset({"name", "network", "image", "address", "publicNetwork", "publicAddress", "disk"})

    def __init__(self, machines: SimulatorClient, store: Store) -> None:
        """``store`` has each machine that has ever been created."""
        self._machines = machines
        self._store = store

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        leased = ("address", "publicAddress") if inputs.get("publicNetwork") else ("address",)
        return {**{key: state.get(key) if state else UNKNOWN for key in leased}, **inputs}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Start a machine. The simulator rejects an address that another machine has."""
        booted = await asyncio.to_thread(_booted_talos, planned["image"])
        with self._store.transaction() as state:
            created = state["machines"]
            address = inputs.get("address") or _new_address(planned["network"], set(created.values()))
            generation = 1 + sum(other.rpartition(".")[0] == planned["name"] for other in created)
            name = f"{planned['name']}.{generation}"
            created[name], public = address, inputs.get("publicAddress") or ""
            if not public and inputs.get("publicNetwork"):
                public = state["public"][name] = _new_address(inputs["publicNetwork"], set(state["public"].values()))
        identity = {"uuid": _uuid_of(name), "name": name, "address": address, "public_address": public}
        await self._machines.create({**identity, **booted})
        return name, {**planned, "address": address, **({"publicAddress": public} if public else {})}

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        return state if await self._machines.exists(_uuid_of(resource_id)) else None

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Cycle the power for a new size. Labels have no effect."""
        if planned.get("size") != state.get("size"):
            await self._machines.power(_uuid_of(resource_id), "cycle")
        return planned

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        await self._machines.delete(_uuid_of(resource_id))


def _uuid_of(name: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, name))


def _new_address(network: str, used: set[str]) -> str:
    for position, address in enumerate(ip_network(network).hosts(), start=1):
        if position >= _FIRST_LEASE and str(address) not in used:
            return str(address)
    raise ProviderError(f"network {network} has no unused address from its {_FIRST_LEASE}th on; use a larger one")


def _booted_talos(image: str) -> dict[str, Any]:
    """Return what an Image Factory URL boots. Any other text stands for the ISO of the default Talos version."""
    facts = machines.read_metadata(image)
    if "version" not in facts:
        return {"platform": "metal", "talos_version": str(DEFAULT_TALOS)}
    return {"platform": facts["platform"], "talos_version": facts["version"], "schematic": facts["schematic"]}


class Lab(Provider):
    """The provider. It has no configuration."""

    name = "lab"
    version = "1.0.0"
    configuration = frozendict()

    def __init__(self) -> None:
        self.resources = by_token(Machine(SimulatorClient(), Store(self.name, ("machines", "public"))), Disk())
