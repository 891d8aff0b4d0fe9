"""Ask Proxmox VE for what decides a migration. Every function raises ProxmoxError."""

from http import HTTPStatus

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm

from .migration_rules import HostFacts, Json, MigrationFacts


async def read_facts(client: Client, node: str, vm: ObservedVm, ha_state: str | None, target: str) -> MigrationFacts:
    """Return the facts about an unlocked VM and both hosts. This needs VM.Migrate."""
    jobs = await client.get("/cluster/replication")
    preconditions = await client.get(f"/nodes/{vm.host}/qemu/{vm.vm_id}/migrate", target=target)
    return MigrationFacts(
        node,
        vm,
        preconditions,
        source=await _read_host(client, vm.host),
        target=await _read_host(client, target),
        ha_state=ha_state,
        may_command_ha="Sys.Console" in await client.privileges("/"),
        replication_targets=[job["target"] for job in jobs if int(job["guest"]) == vm.vm_id],
        chained_datastores=await _read_chained_datastores(client, preconditions["local_disks"]),
    )


async def _read_chained_datastores(client: Client, disks: list[Json]) -> list[str]:
    """A host's list of datastores lacks this option. Reading it needs Datastore.Allocate, so ask only if it matters."""
    volumes = [disk["volid"] for disk in disks if disk.get("referenced_in_snapshot") and not disk.get("cdrom")]
    names = sorted({volume.partition(":")[0] for volume in volumes if volume.endswith(".qcow2")})
    return [name for name in names if (await client.get(f"/storage/{name}")).get("snapshot-as-volume-chain")]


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
