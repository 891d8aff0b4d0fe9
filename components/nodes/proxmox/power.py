"""Stop and start a VM through Proxmox VE, which HA respects, and see that it has happened."""

import asyncio
import time
from http import HTTPStatus

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.clients.proxmox_vm import ObservedVm

from .observations import POLL_INTERVAL

_SHUTDOWN_SECONDS = 180
"""How long a guest may take to shut down before its power is cut. Its node is drained by then, or does not answer."""
_HA_SECONDS = 120
"""How long HA may take to act. Its two daemons each run every 10 seconds."""


async def stop_vm(client: Client, vm: ObservedVm) -> None:
    """Shut a VM down, and cut its power if the guest does not react. Raises ProxmoxError."""
    parameters = {"forceStop": "1", "timeout": str(_SHUTDOWN_SECONDS)}
    await client.run_task(vm.host, "POST", f"{_status_path(vm)}/shutdown", POLL_INTERVAL, parameters)
    await _wait_for_status(client, vm, "stopped", _SHUTDOWN_SECONDS + _HA_SECONDS)


async def start_vm(client: Client, vm: ObservedVm) -> None:
    """Start a VM. Raises ProxmoxError."""
    await client.run_task(vm.host, "POST", f"{_status_path(vm)}/start", POLL_INTERVAL)
    await _wait_for_status(client, vm, "running", _HA_SECONDS)


async def _wait_for_status(client: Client, vm: ObservedVm, wanted: str, seconds: int) -> None:
    """With HA, the task only stores the request, and ends before the VM has changed."""
    deadline = time.monotonic() + seconds
    while (status := await client.get(f"{_status_path(vm)}/current"))["status"] != wanted:
        if (status.get("ha") or {}).get("state") == "error":
            raise ProxmoxError(HTTPStatus.OK, f"HA has put VM {vm.vm_id} into the state error")
        if time.monotonic() > deadline:
            raise ProxmoxError(HTTPStatus.OK, f"VM {vm.vm_id} is still {status['status']} after {seconds} s")
        await asyncio.sleep(POLL_INTERVAL)


def _status_path(vm: ObservedVm) -> str:
    return f"/nodes/{vm.host}/qemu/{vm.vm_id}/status"
