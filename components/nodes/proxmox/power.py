"""Stop and start a VM through Proxmox VE, which HA respects, and see that it has happened."""

from talos_stacks.clients.proxmox import Client
from talos_stacks.clients.proxmox_vm import ObservedVm

from .observations import POLL_INTERVAL

_SHUTDOWN_SECONDS = 180
"""How long a guest may take to shut down before its power is cut. Its node is drained by then, or does not answer."""


async def stop_vm(client: Client, vm: ObservedVm) -> None:
    """Shut a VM down, and cut its power if the guest does not react. Raises ProxmoxError."""
    await client.switch_power(
        vm.host, vm.vm_id, "shutdown", POLL_INTERVAL, forceStop="1", timeout=str(_SHUTDOWN_SECONDS)
    )


async def start_vm(client: Client, vm: ObservedVm) -> None:
    """Start a VM. Raises ProxmoxError."""
    await client.switch_power(vm.host, vm.vm_id, "start", POLL_INTERVAL)
