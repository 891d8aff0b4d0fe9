"""Ask Proxmox VE for what decides a migration. Every function raises ProxmoxError."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError

from .migration_rules import HostFacts, MigrationFacts


async def read_facts(client: Client, node: str, guest: Mapping[str, Any], target: str) -> MigrationFacts:
    """Return the facts about an unlocked VM, given its entry in the cluster's resources. This needs VM.Migrate."""
    source, vm_id = guest["node"], guest["vmid"]
    path = f"/nodes/{source}/qemu/{vm_id}"
    jobs = await client.get("/cluster/replication")
    return MigrationFacts(
        node,
        vm_id,
        config=await client.get(f"{path}/config", current=1),
        preconditions=await client.get(f"{path}/migrate", target=target),
        source=await _read_host(client, source),
        target=await _read_host(client, target),
        is_ha_managed=bool(guest.get("hastate")),
        may_command_ha="Sys.Console" in await client.privileges("/"),
        replication_targets=[job["target"] for job in jobs if int(job["guest"]) == vm_id],
    )


async def _read_host(client: Client, host: str) -> HostFacts:
    datastores = {store["storage"]: store for store in await client.get(f"/nodes/{host}/storage")}
    return HostFacts(host, datastores, await client.bridges(host), await _read_cpu(client, host))


async def _read_cpu(client: Client, host: str) -> str | None:
    try:
        cpu = (await client.get(f"/nodes/{host}/status"))["cpuinfo"]
    except ProxmoxError as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return None
    return " ".join([cpu["model"], *sorted(cpu.get("flags", "").split())])
