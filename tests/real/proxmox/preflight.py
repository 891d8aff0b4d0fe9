"""What a run on Proxmox VE checks and announces before it changes anything."""

import asyncio
from http import HTTPStatus

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from tests.real.proxmox.host import Host
from tests.real.settings import WORKER, Settings

_CONNECT_TIMEOUT = 3.0
_CLEAN_UP = "if an earlier run left it, add REAL_FROM=destroy"


async def host_errors(settings: Settings) -> list[str]:
    """Report why the run cannot use the host. A new run must find none of its VM IDs, names and addresses in use."""
    host = Host(settings)
    try:
        online = await host.online_hosts()
    except ProxmoxError as error:
        return [_describe_login_error(host, error)]
    if host.name not in online:
        return [f'REAL_PROXMOX_HOST: "{host.name}" is not an online host; name one of these: {", ".join(online)}']
    try:
        inventory = await host.inventory()
    except ProxmoxError as error:
        hint = "check the datastores' names and the token's privileges (docs/how-to/proxmox.md#1-prepare-the-host)"
        return [f"REAL_PROXMOX_DATASTORE: cannot list what {host.name} has: {error}; {hint}"]
    if settings.resume:
        return []
    errors = await _address_errors(settings)
    if existing := inventory.describe():
        hint = f"{_CLEAN_UP}; otherwise name free IDs, or another platform.pool in REAL_CLUSTER"
        errors.insert(0, f"REAL_PROXMOX_VM_IDS: {host.name} already has {', '.join(existing)}; {hint}")
    return errors


def describe_changes(settings: Settings) -> str:
    host = Host(settings)
    vms = "".join(f"  VM {host.vm_ids[name]}  {address}  {name}\n" for name, address in settings.addresses.items())
    return (
        f"On {host.name} at {host.endpoint}, the suite creates, changes and deletes the pool {host.pool},"
        f" its boot images and these VMs:\n{vms}"
    )


def _describe_login_error(host: Host, error: ProxmoxError) -> str:
    if error.status == HTTPStatus.UNAUTHORIZED:
        return f"REAL_PROXMOX_TOKEN_FILE: {host.endpoint} rejects the token; write a valid one into the file"
    hint = "check the URL and the network path to it"
    if "CERTIFICATE_VERIFY_FAILED" in str(error):
        hint = "trust the host's CA and use a name in its certificate, or set platform.insecure in REAL_CLUSTER"
    return f"REAL_PROXMOX_URL: cannot query {host.endpoint}: {error}; {hint}"


async def _address_errors(settings: Settings) -> list[str]:
    """Find other Talos machines and clusters at the addresses. `up` would configure one in maintenance mode."""
    servers = {
        "REAL_WORKER" if name == WORKER else "REAL_CONTROL_PLANES": (address, TALOS_API_PORT)
        for name, address in settings.addresses.items()
    }
    if vip := settings.cluster["network"].get("vip"):
        servers["REAL_VIP"] = (vip, KUBERNETES_API_PORT)
    return [
        f"{variable}: {address} already answers on port {port}; {_CLEAN_UP}; otherwise name an unused address"
        for variable, (address, port) in servers.items()
        if await _is_listening(address, port)
    ]


async def _is_listening(address: str, port: int) -> bool:
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(address, port), _CONNECT_TIMEOUT)
    except OSError:
        return False
    writer.close()
    return True
