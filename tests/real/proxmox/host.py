"""Observe the Proxmox VE host through its API. Nothing here changes it."""

import re
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm, observe_vm
from talos_stacks.platforms.clients import platform_client, proxmox_login
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.real.settings import Settings


@dataclass(frozen=True)
class Inventory:
    """Everything on the host that has one of the run's VM IDs or names, whoever created it."""

    guests: dict[int, str]
    """The names of the VMs and containers by ID."""
    disks: set[str]
    images: set[str]
    pools: set[str] | None
    """None if the API does not list pools."""

    def describe(self) -> list[str]:
        return [
            *(f"guest {vm_id} ({name})" for vm_id, name in sorted(self.guests.items())),
            *(f"disk {volume}" for volume in sorted(self.disks)),
            *(f"boot image {volume}" for volume in sorted(self.images)),
            *(f"pool {pool}" for pool in self.pools or ()),
        ]


class Host:
    """The host of a run. Every method raises ProxmoxError."""

    def __init__(self, settings: Settings) -> None:
        topology = load(settings.cluster)
        self._platform = topology.platform
        self._login = proxmox_login(self._platform, settings.proxmox_token)
        self._image_name = re.compile(rf":import/{topology.name}-[0-9a-f]{{8}}-")
        self.name = self._platform.host
        self.endpoint = self._platform.endpoint
        self.pool = self._platform.pool_of(topology.name)
        self.vm_ids = {node.name: node.vm_id for node in topology.nodes}

    async def online_hosts(self) -> list[str]:
        """Return the hosts of the Proxmox cluster that are online."""
        async with self._client() as client:
            return [name for name, is_online in (await client.hosts()).items() if is_online]

    async def vm(self, node: str) -> ObservedVm:
        async with self._client() as client:
            return await observe_vm(client, self.name, self.vm_ids[node])

    async def inventory(self) -> Inventory:
        vm_ids = set(self.vm_ids.values())
        async with self._client() as client:
            guests = await client.guests()
            volumes = await self._volumes(client)
            pools = await self._pools(client)
        disks = [volume for volume in volumes if volume["content"] in ("images", "rootdir")]
        return Inventory(
            guests={
                vm_id: guest.get("name") or "no name"
                for vm_id, guest in guests.items()
                if vm_id in vm_ids or guest.get("pool") == self.pool
            },
            disks={disk["volid"] for disk in disks if int(disk.get("vmid") or 0) in vm_ids},
            images={volume["volid"] for volume in volumes if self._image_name.search(volume["volid"])},
            pools=pools,
        )

    async def _volumes(self, client: Client) -> list[dict[str, Any]]:
        """List every datastore for disks: when Proxmox VE deletes a VM, it can delete disks with its ID on any."""
        path = f"/nodes/{self.name}/storage"
        names = {self._platform.datastore, self._platform.image_datastore}
        for datastore in await client.get(path):
            if datastore.get("active") and "images" in datastore["content"].split(","):
                names.add(datastore["storage"])
        return [volume for name in sorted(names) for volume in await client.get(f"{path}/{name}/content")]

    async def _pools(self, client: Client) -> set[str] | None:
        try:
            return {entry["poolid"] for entry in await client.get("/pools")} & {self.pool}
        except ProxmoxError as error:
            if error.status == HTTPStatus.NOT_IMPLEMENTED:  # The lab's Proxmox VE lacks this request.
                return None
            raise

    def _client(self) -> Client:
        return platform_client(self._login, StateIndex())
