"""Compare an API token's privileges with the permission checks of the Proxmox VE API."""

import asyncio
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.clients.proxmox import Client
from talos_stacks.findings import Finding, Severity, join_names
from talos_stacks.platforms.checks import problem
from talos_stacks.platforms.clients import deployed_proxmox_login, platform_client
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings

_VM = frozenset(
    {"VM.Allocate", "VM.Audit", "VM.PowerMgmt"}
    | {f"VM.Config.{part}" for part in ("CDROM", "Cloudinit", "CPU", "Disk", "HWType", "Memory", "Network", "Options")}
)
_HINT = "add them to the token's role; see docs/how-to/proxmox.md#1-prepare-the-host"


async def probe_credential(
    inputs: Mapping[str, Any], resources: Sequence[StateResource], state: StateIndex, *, must_delete: bool
) -> str:
    """Return what the credential of a provider lacks for its resources, as the rest of a sentence, or ""."""
    login = deployed_proxmox_login(inputs, inputs.get("apiToken"))
    if login is None:
        return "does not have the form USER@REALM!NAME=SECRET, without spaces"
    needed = {"VM.Audit", "VM.Allocate", "VM.PowerMgmt"} if must_delete else {"VM.Audit"}
    async with platform_client(login, state) as client:
        guests = await client.guests()
        for vm in (item for item in resources if item.is_machine):
            path = f"/vms/{vm.id}"
            missing = needed - await client.privileges(path)
            if missing and int(vm.id or 0) not in guests:  # A deleted VM no longer inherits from its pool.
                for pool in {item.outputs.get("poolId") for item in resources} - {None, ""}:
                    missing -= await client.privileges(f"/pool/{pool}")
            if missing:
                return f"lacks {join_names(sorted(missing))} on {path}"
    return ""


async def check_privileges(
    client: Client, settings: ProxmoxSettings, pool: str, nodes: Sequence[ProxmoxNode]
) -> AsyncIterator[Finding]:
    """Report the missing privileges by ACL path."""
    images, pool_path = f"/storage/{settings.image_datastore}", f"/pool/{pool}"
    needed = {pool_path: {"Pool.Allocate", "Pool.Audit"}, images: {"Datastore.AllocateTemplate"}}
    for node in nodes:
        for datastore in (None, *(disk.datastore for disk in node.extra_disks.values())):
            needed.setdefault(f"/storage/{datastore or settings.datastore_of(node)}", set()).add(
                "Datastore.AllocateSpace"
            )
        needed |= {f"/mapping/pci/{device.mapping}": {"Mapping.Use"} for device in node.pci}
    # A download also accepts these two privileges on the root, which predate Sys.AccessNetwork.
    if not {"Sys.Audit", "Sys.Modify"} <= await client.privileges("/"):
        needed |= {f"/nodes/{settings.image_host_of(node)}": {"Sys.AccessNetwork"} for node in nodes}
    vm_paths = [f"/vms/{node.vm_id}" for node in nodes]
    paths = [*needed, *vm_paths]
    granted = dict(zip(paths, await asyncio.gather(*map(client.privileges, paths)), strict=True))
    if not any(granted.values()):
        hint = "grant the role to the token too, or create the token with `--privsep 0`"
        yield problem("the token has no privileges: by default, it does not inherit those of its user", hint)
        return
    for path, privileges in needed.items():
        if missing := privileges - granted[path]:
            yield _lacks(missing, path)
    missing_on_vms = {path: _VM - granted[path] - granted[pool_path] for path in vm_paths}  # VMs inherit from the pool.
    for lacking in dict.fromkeys(filter(None, missing_on_vms.values())):
        yield _lacks(lacking, join_names((path for path in vm_paths if missing_on_vms[path] == lacking), limit=3))
    if "Datastore.Allocate" not in granted[images]:
        finding = _lacks({"Datastore.Allocate"}, f"{images}, which deleting an old boot image needs")
        yield replace(finding, severity=Severity.WARNING)


async def check_bridge_privilege(client: Client, bridge: str, vlan: int | None) -> Finding | None:
    """Check that the token may attach a VM to a local bridge, with a VLAN tag if there is one."""
    path = f"/sdn/zones/localnetwork/{bridge}" + (f"/{vlan}" if vlan else "")
    return None if "SDN.Use" in await client.privileges(path) else _lacks({"SDN.Use"}, path)


def _lacks(privileges: Collection[str], where: str) -> Finding:
    return problem(f"the token lacks {join_names(sorted(privileges))} on {where}", _HINT)
