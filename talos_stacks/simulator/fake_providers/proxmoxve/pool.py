"""Resource pools (``PoolLegacy``), and PCI mappings, which are the only way for an API token to attach a PCI device."""

import re
from collections import Counter
from typing import override

from talos_stacks.simulator.fake_providers.proxmoxve.session import ProxmoxResource
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_NAME = re.compile(r"[A-Za-z0-9_.-]+")
_DEVICE = re.compile(r"[0-9A-Fa-f]{4}:[0-9A-Fa-f]{4}")


class Pool(ProxmoxResource):
    """A resource pool. Its id is its name."""

    replaced_by = frozenset({"poolId"})
    uses_plugin_sdk = True

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        pool = inputs["poolId"]
        if pool is UNKNOWN or all(_NAME.fullmatch(part) for part in pool.split("/")):
            return []
        return [Failure("poolId", f"poolId: {pool} is not a pool name")]

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the members, which the VMs manage."""
        return {"members": (state or {}).get("members", []), **inputs}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        self._session.authorize()
        with self._session.store.transaction() as state:
            if planned["poolId"] in state["pools"]:
                raise ProviderError(f"create pool failed: pool '{planned['poolId']}' already exists")
            parent, _, leaf = planned["poolId"].rpartition("/")
            if parent and parent not in state["pools"]:
                raise ProviderError(
                    f"create pool failed: parent '{parent}' of pool '{planned['poolId']}' does not exist"
                )
            if not leaf[0].isalpha():
                raise ProviderError("create pool failed: pool name must start with a letter")
            state["pools"][planned["poolId"]] = {"comment": planned.get("comment")}
        return planned["poolId"], planned

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        self._session.authorize()
        if resource_id not in self._session.store.read()["pools"]:
            return None
        return {**state, "members": self._members(resource_id)}

    def _members(self, pool: str) -> list[Properties]:
        vms = sorted(
            (int(number), vm) for number, vm in self._session.store.read()["vms"].items() if vm["pool"] == pool
        )
        return [{"id": f"qemu/{number}", "nodeName": vm["node"], "type": "qemu", "vmId": number} for number, vm in vms]

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        self._session.authorize()
        if (pool := self._session.store.read()["pools"].get(resource_id)) is None:
            raise ProviderError(f"pool '{resource_id}' does not exist")
        return resource_id, {**pool, "poolId": resource_id, "members": self._members(resource_id)}

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        self._session.authorize()
        with self._session.store.transaction() as changed:
            members = [vm for vm, entry in changed["vms"].items() if entry.get("pool") == resource_id]
            if members:
                raise ProviderError(f"delete pool failed: pool '{resource_id}' is not empty (VM {', '.join(members)})")
            changed["pools"].pop(resource_id, None)


class PciMapping(ProxmoxResource):
    """A PCI resource mapping. Its id is its name."""

    replaced_by = frozenset({"name"})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        failures = []
        for index, device in enumerate(inputs["maps"] if isinstance(inputs["maps"], list) else []):
            if device["id"] is not UNKNOWN and not _DEVICE.fullmatch(device["id"]):
                failures.append(Failure(f"maps[{index}].id", f"maps[{index}].id must look like 10de:2684"))
        return failures

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        return {"mediatedDevices": False, **inputs}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        self._session.authorize()
        name = planned.get("name")
        if not name:
            raise ProviderError("a PCI mapping needs a name")
        with self._session.store.transaction() as state:
            if name in state["pci"]:
                raise ProviderError(f"PCI mapping '{name}' already exists")
            state["pci"][name] = {"devices": _devices(planned)}
        return name, planned

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        self._session.authorize()
        return state if resource_id in self._session.store.read()["pci"] else None

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        self._session.authorize()
        with self._session.store.transaction() as changed:
            changed["pci"][resource_id] = {"devices": _devices(planned)}
        return planned

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        self._session.authorize()
        with self._session.store.transaction() as changed:
            changed["pci"].pop(resource_id, None)


def _devices(planned: Properties) -> dict[str, int]:
    return dict(Counter(device["node"] for device in planned["maps"]))
