"""What the credential of a provider in the state may do on Proxmox VE."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.platforms.clients import (
    deployed_proxmox_login,
    platform_client,
)
from talos_stacks.state import StateIndex, StateResource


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
