"""The base of the fake clouds: an inventory of resources, their dependencies and quotas."""

import asyncio
import contextlib
import os
import re
import uuid
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure, ResourceSchema
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.stackfile import StackError, StackFile, read

Inventory = dict[str, dict[str, Any]]
"""Resources by id. Each has a ``kind``, a ``name``, the ids that it ``uses``, and attributes specific to its kind."""


class Cloud:
    """A fake cloud, as one configured provider sees it."""

    name: str
    """The name of its inventory file in the lab's folder."""
    limits: str
    """The environment variable with its quotas by kind, such as ``hosts=2,server=10``."""

    def __init__(
        self,
        machines: SimulatorClient,
        store: Store | None = None,
        preexisting: Callable[[], Mapping[str, Mapping[str, Any]]] = dict,
    ) -> None:
        """``store`` defaults to the lab's inventory file. ``preexisting`` returns resources that no stack creates."""
        self._updating_disks = asyncio.Lock()
        self.machines = machines
        self._store = store or Store(self.name, ("things",))
        self._preexisting = preexisting

    def check_configuration(self, config: Properties) -> list[Failure]:
        """Return the errors in a provider configuration."""
        raise NotImplementedError

    def configure(self, config: Properties) -> None:
        """Apply a valid provider configuration."""
        raise NotImplementedError

    def default_location(self, schema: ResourceSchema) -> Properties:
        """Return the location properties, such as the region, for a resource that does not set them."""
        raise NotImplementedError

    def authorize(self, location: Properties) -> None:
        """Raise the cloud's error if the provider is not configured, or has no access to this location."""
        raise NotImplementedError

    def generate_id(self, planned: Properties) -> str:
        """Return an id for a new resource."""
        return str(uuid.uuid4())

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Inventory]:
        """Yield the inventory for modification. The changes are discarded if the block raises."""
        with self._store.transaction() as state:
            for resource_id, entry in self._preexisting().items():
                state["things"].setdefault(resource_id, {"uses": [], **entry})
            yield state["things"]

    async def update_disks(self, server_id: str, describe: Callable[[str, Inventory], list[dict[str, Any]]]) -> None:
        """Give a server's machine the disks that it has in the inventory. Concurrent changes arrive in order."""
        async with self._updating_disks:
            with self.transaction() as inventory:
                disks = describe(server_id, inventory)
            await self.machines.set_disks(server_id.rpartition("/")[2], disks)

    def exists(self, resource_id: str) -> bool:
        """Return whether a resource exists."""
        return resource_id in self._store.read()["things"]

    def limit(self, kind: str) -> int | None:
        """Return the quota for a kind, or None if it is unlimited."""
        text = os.environ.get(self.limits) or ""
        if text and not re.fullmatch(r"[a-z ]+=[0-9]+(,[a-z ]+=[0-9]+)*", text):
            raise ProviderError(f"{self.limits} is {text!r}; use the form hosts=2,server=10, or unset it")
        quotas = dict(pair.split("=") for pair in text.split(",") if pair)
        return int(quotas[kind]) if kind in quotas else None


def lab_stack() -> StackFile | None:
    """Return the stack file of the running lab, or None outside a lab."""
    home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
    try:
        return read(stack, Path(home) / stack / "project") if home and stack else None
    except StackError:
        return None


def preexisting(extract: Callable[[StackFile], Inventory]) -> Inventory:
    """Return the preexisting resources that ``extract`` finds in the lab's stack files, or {} outside a lab."""
    layers = stack.deploy_order if (stack := lab_stack()) else ()
    return {resource_id: entry for layer in layers for resource_id, entry in extract(layer).items()}


def dependents(inventory: Inventory, resource_id: str, kind: str | None = None) -> list[dict[str, Any]]:
    """Return the resources that depend on a resource, optionally only those of one kind."""
    return [entry for entry in inventory.values() if resource_id in entry["uses"] and kind in (None, entry["kind"])]
