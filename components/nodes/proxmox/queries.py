"""Ask Proxmox VE about the stack's VMs. The provider has no function for a VM's lock, protection or disks."""

from collections.abc import Awaitable, Callable, Iterator, Mapping
from functools import partial
from typing import Any, TypeVar

import pulumi

from talos_stacks.clients.proxmox import NO_ROUTE, Client, ProxmoxError, is_token
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings

from ..inputs import changed_inputs
from .deployed import DeployedVm
from .disk_tags import has_disk_tags, owned_disks
from .drives import drives_in
from .identity import identity_problem
from .observations import Observations
from .provider import API_TOKEN

T = TypeVar("T")


class Queries:
    """Read-only requests, with the provider where it has a function, and otherwise with the stack's API token."""

    def __init__(
        self,
        settings: ProxmoxSettings,
        config: pulumi.Config,
        vms: Mapping[str, DeployedVm],
        provider: pulumi.ProviderResource,
    ) -> None:
        self._settings, self._config, self._vms, self._provider = settings, config, vms, provider
        self.observations = Observations(partial(open_client, settings, config))

    async def is_online(self, host: str) -> bool | None:
        """Return whether a host is an online member of the Proxmox cluster, or None if that is unknown."""
        hosts = await self.ask(f"whether {host} is online", Client.hosts)
        return None if hosts is None else hosts.get(host, False)

    async def is_running(self, name: str, host: str = "") -> bool | None:
        """Return whether a VM's QEMU process exists on ``host`` or that in the state, or None without an answer."""
        vm, options = self._vms[name], pulumi.InvokeOptions(provider=self._provider)
        try:
            result = await pulumi.runtime.invoke_async(
                "proxmoxve:index/getVm:getVm", {"nodeName": host or vm.host, "id": vm.vm_id}, options
            )
        except Exception:  # the SDK raises a plain Exception
            return None
        return bool(result["status"] != "stopped")

    async def obstacles(self, name: str, update: pulumi.ResourceHookArgs | None) -> list[str]:
        """Return why Proxmox VE would reject an update of a VM, or its deletion if ``update`` is None."""
        if (vm := self._vms.get(name)) is None:  # it is being imported
            return []

        async def query(client: Client) -> list[str]:
            guest = await client.find_guest(vm.vm_id)
            if guest is None:  # the provider also fails to delete such a VM
                return [
                    f"has no VM {vm.vm_id} that the token can see; if it was deleted, run `talos-stacks pulumi refresh`"
                ]
            if problem := identity_problem(name, vm, await self.observations.now(vm.vm_id)):
                return [problem]
            if guest["node"] != vm.host:
                return [
                    f"has its VM on {guest['node']}, but the state says {vm.host}; run `talos-stacks pulumi refresh`"
                ]
            try:
                config = await client.vm_config(vm.host, vm.vm_id)
            except ProxmoxError as error:
                if error.status != NO_ROUTE:
                    raise
                # Proxmox VE lists a dead host as online until Corosync has noticed.
                return [f"has its VM on {vm.host}, which does not answer; run the same command again in a minute"]
            return list(_obstacles(vm, config, update))

        found = await self.ask(f"the lock, protection and disks of {name}", query)
        if found is not None or update is None or not _provider_changes_disks(update):
            return found or []
        if await _read_token(self._config):
            return [
                "has a VM whose disks could not be read, and changing them would detach any that the stack file does"
                " not list; run the same command again once Proxmox VE answers and the token may read the VM"
            ]
        pulumi.log.warn(
            f"changing the disks of {name} detaches every disk that the stack file does not list, such as a CSI"
            f" volume; to keep them attached, set {API_TOKEN} to an API token"
        )
        return []

    async def has_tpm(self, node: ProxmoxNode) -> bool | None:
        """Return whether the VM with a node's ID has a TPM, or None if that is unknown."""

        async def query(client: Client) -> bool:
            guest = await client.find_guest(node.vm_id)
            return guest is not None and "tpmstate0" in await client.vm_config(guest["node"], node.vm_id)

        return await self.ask(f"whether the VM of {node.name} has a TPM", query)

    async def ask(self, subject: str, query: Callable[[Client], Awaitable[T]]) -> T | None:
        """Run a query. If that is not possible, warn that ``subject`` was not checked, and return None."""
        reason = f"{API_TOKEN} is not set to an API token"
        if client := await open_client(self._settings, self._config):
            try:
                async with client:
                    return await query(client)
            except ProxmoxError as error:
                reason = str(error)
        pulumi.log.warn(f"could not check {subject}: {reason}")
        return None


async def open_client(settings: ProxmoxSettings, config: pulumi.Config) -> Client | None:
    """Return a client, or None without an API token. A program that passes its own provider may have none."""
    if token := await _read_token(config):
        return Client(settings.endpoint, token, insecure=settings.insecure)
    return None


async def _read_token(config: pulumi.Config) -> str | None:
    secret = config.get_secret(API_TOKEN)
    if secret is not None and is_token(token := await secret.future() or ""):
        return token
    return None


def _provider_changes_disks(update: pulumi.ResourceHookArgs) -> bool:
    if has_disk_tags(update.new_inputs or {}):
        return False
    return any(path[0] == "disks" for path, _, _ in changed_inputs(update))


def _obstacles(vm: DeployedVm, config: Mapping[str, Any], update: pulumi.ResourceHookArgs | None) -> Iterator[str]:
    """Apply the checks of PVE/API2/Qemu.pm in qemu-server, and protect the disks that the stack does not know."""
    if lock := config.get("lock"):
        yield f"has a locked VM ({lock}); wait for that task, or run `qm unlock {vm.vm_id}` if none is running"
    known = {disk.get("interface") for disk in vm.devices("disks")}
    wanted = {disk.get("interface") for disk in owned_disks(update.new_inputs or {})} if update else set()
    if config.get("protection") and (update is None or (known - wanted) & config.keys()):
        action = "cannot lose a disk" if update else "cannot be deleted"
        yield f"has a protected VM, which {action}; run `qm set {vm.vm_id} --protection 0`"
    if update is not None and _provider_changes_disks(update):
        # The provider then deletes every disk that is not among its inputs (``vmUpdate``), or takes it over.
        for interface, drive in drives_in(config).items():
            if interface not in known:
                yield (
                    f"has got the disk {drive.volume} at {interface} since this update began, and the provider would"
                    " detach it; run `talos-stacks up` again, which leaves that disk attached"
                )
