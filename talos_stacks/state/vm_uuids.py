"""The SMBIOS UUIDs of Proxmox VE VMs (ADR 76).

A refresh reads whichever guest has a VM's ID into the state. So the UUIDs are outputs of components, which it skips.
"""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import StateResource

VM_IDENTITY = "vmIdentity"
"""The output of a ``Node`` component that has the UUID, and a time at which the VM was in the state."""
STALE_UUIDS = "staleVmUuids"
"""The output of the ``Platform`` component that has the UUID for the ID of each VM that was given up, if it had one."""


def identity_output(uuid: str, created: str = "") -> dict[str, str]:
    """Return the value of ``VM_IDENTITY``. ``created`` is from the VM's entry, unless this update has written that."""
    return {"uuid": uuid, "asOf": created or datetime.now(UTC).isoformat()}


def with_accepted_uuid(deployment: Mapping[str, Any], vm: StateResource, uuid: str) -> dict[str, Any]:
    """Return an exported state in which a VM has this UUID."""
    resources = []
    for entry in deployment["resources"]:
        if entry["urn"] == vm.parent:
            outputs = {**StateResource.of(entry).outputs, VM_IDENTITY: identity_output(uuid, vm.created)}
            resources.append({**entry, "outputs": outputs})
        else:
            resources.append(entry)
    return {**deployment, "resources": resources}


def recorded_uuid(vm: StateResource, state: StateIndex) -> str:
    """Return the UUID of a VM in the state, or an empty string if no update has recorded it."""
    node = state.recorded(tokens.PROXMOX_NODE).get(vm.name)
    record = node.output(VM_IDENTITY) if node else None
    if not record or vm.is_superseded:
        return ""
    # A component keeps its outputs until it registers others. So if an update is interrupted just after it has replaced
    # the VM, or if an earlier release replaces it, the record still describes the VM's predecessor.
    if vm.created and datetime.fromisoformat(vm.created) > datetime.fromisoformat(record["asOf"]):
        return ""
    return str(record["uuid"])


def stale_uuids(state: StateIndex, vm_ids: Collection[str]) -> dict[str, str]:
    """Return the value of ``STALE_UUIDS`` for these VMs, which have been given up or are about to be."""
    uuids = dict(_stored_stale_uuids(state))
    uuids |= {str(vm.id): recorded_uuid(vm, state) for vm in state.machines.values()}
    return {vm_id: uuids[vm_id] for vm_id in vm_ids if uuids.get(vm_id)}


def known_uuids(state: StateIndex) -> set[str]:
    """Return every UUID in the state, also those of VMs that have been deleted. No new VM has one of them."""
    records = (node.output(VM_IDENTITY) for node in state.recorded(tokens.PROXMOX_NODE).values())
    return {*(record["uuid"] for record in records if record), *_stored_stale_uuids(state).values()} - {""}


def _stored_stale_uuids(state: StateIndex) -> Mapping[str, str]:
    return state.outputs(tokens.PROXMOX_PLATFORM).get(STALE_UUIDS) or {}
