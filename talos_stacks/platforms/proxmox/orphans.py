"""Delete a Proxmox VE VM that an interrupted update created but did not record in the state.

It would hold the node's VM ID, so that every later update fails. It is deleted only if it has the pending resource's
host, ID, name, tags and pool, the stack has created that pool, and neither the state nor an import claims the ID.
It must not have a UUID that the state knows, as the restored backup of an earlier VM would. It holds no data, because
a node is configured only after its VM is in the state.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.core.concurrency import poll
from talos_stacks.core.errors import OperationError
from talos_stacks.machinery.values import get
from talos_stacks.platforms.clients import deployed_proxmox_login, platform_client
from talos_stacks.project import is_simulated
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.proxmox import known_uuids

_POLL_INTERVAL, _TIMEOUT = 1.0, 600.0  # seconds
_IDENTITY = ("nodeName", "vmId", "name", "poolId", "tags")


def delete_orphan(pending: StateResource, state: StateIndex, read_config: Callable[[str], Any]) -> str:
    """Delete the orphan of a pending resource, and describe the outcome. Raises OperationError.

    The result is "" if the orphan cannot be identified. ``read_config`` returns a decrypted value of the stack file.
    """
    inputs = pending.inputs
    # A lab's Proxmox VE API deletes nothing.
    if is_simulated() or pending.kind != "VmLegacy" or not all(inputs.get(key) for key in _IDENTITY):
        return ""
    if not _is_unclaimed(inputs, state) or _is_adopted(pending, read_config("cluster")):
        return ""
    token = read_config("proxmoxApiToken")
    login = deployed_proxmox_login(state.provider_inputs(pending), token)
    if login is None:
        return ""
    client = platform_client(login, state)
    try:
        return asyncio.run(_delete(client, inputs, known_uuids(state)))
    except ProxmoxError as error:
        reason = str(error)
    except TimeoutError:
        reason = f"it is still busy after {_TIMEOUT:.0f} s"
    raise OperationError(f"it may exist in Proxmox VE as VM {int(inputs['vmId'])} and could not be deleted: {reason}")


def _is_unclaimed(inputs: Mapping[str, Any], state: StateIndex) -> bool:
    """Return whether the state has the VM's pool, and no VM with its ID but one that a replacement has deleted."""
    existing = [item for item in state if not item.is_pending_replacement or item.is_retained]
    known = {(item.kind, item.id) for item in existing}
    return ("PoolLegacy", inputs["poolId"]) in known and ("VmLegacy", str(int(inputs["vmId"]))) not in known


def _is_adopted(resource: StateResource, cluster: object) -> bool:
    """Return whether the stack file imports the node's VM, or a VM with its ID."""
    nodes = get(cluster, "nodes") or ()
    name, vm_id = resource.name, resource.inputs["vmId"]
    return any(get(node, "adopt") and (node.get("name") == name or node.get("vmId") == vm_id) for node in nodes)


async def _delete(client: Client, inputs: Mapping[str, Any], older_uuids: Collection[str]) -> str:
    """Stop and delete the VM if it is the orphan. The calls are those of PVE/API2/Qemu.pm in qemu-server."""
    host, vm_id = inputs["nodeName"], int(inputs["vmId"])
    path = f"/nodes/{host}/qemu/{vm_id}"
    async with client, asyncio.timeout(_TIMEOUT):
        # The creation outlives Pulumi. Until the disks are copied, the VM has a lock, and no name, tags or pool.
        find = partial(client.find_guest, vm_id)
        guest = await poll(find, until=lambda it: not it or it.get("lock") != "create", interval=_POLL_INTERVAL)
        if not guest:
            return "it does not exist in Proxmox VE"
        is_in_place = (guest["type"], guest["node"], guest.get("pool")) == ("qemu", host, inputs["poolId"])
        vm = ObservedVm(vm_id, host, await client.vm_config(host, vm_id)) if is_in_place else None
        if vm is None or vm.uuid in older_uuids or not _is_as_created(vm.config, inputs):
            return f"guest {vm_id} in Proxmox VE is not the VM that the update asked for, and was not deleted"
        # Stopping a stopped VM does nothing, and the listed status may be out of date.
        await client.run_task(host, "POST", f"{path}/status/stop", _POLL_INTERVAL)
        await client.run_task(host, "DELETE", path, _POLL_INTERVAL)
    return "it existed in Proxmox VE and was deleted"


def _is_as_created(config: Mapping[str, Any], inputs: Mapping[str, Any]) -> bool:
    """Compare the name and the tags, which Proxmox VE may store in lowercase. A new VM is never protected."""
    has_tags = set(config.get("tags", "").lower().split(";")) == {tag.lower() for tag in inputs["tags"]}
    return has_tags and config.get("name") == inputs["name"] and not config.get("protection")
