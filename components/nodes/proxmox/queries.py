"""Ask Proxmox VE about the stack's VMs. The provider has no function for a VM's lock, protection or disks."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial

import pulumi

from talos_stacks.clients.proxmox import Client, ProxmoxError, is_token
from talos_stacks.engine.backend import credential_hints
from talos_stacks.platforms.clients import platform_client, proxmox_login
from talos_stacks.platforms.proxmox.guests import LeavingVms
from talos_stacks.state import StateIndex
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings

from .deployed import DeployedVm
from .observations import Observations
from .provider import API_TOKEN


class Queries:
    """Requests, with the provider where it has a function, and otherwise with the stack's API token."""

    def __init__(
        self,
        settings: ProxmoxSettings,
        config: pulumi.Config,
        vms: Mapping[str, DeployedVm],
        provider: pulumi.ProviderResource,
        state: StateIndex,
    ) -> None:
        self._vms, self._provider = vms, provider
        self._settings, self._config = settings, config
        self._open_client = partial(open_client, settings, config, state)
        self.observations = Observations(self._open_client)

    async def is_running(self, name: str, host: str = "") -> bool | None:
        """Return whether a VM's QEMU process exists on ``host`` or that in the state, or None without an answer."""
        if name not in self._vms:
            return None
        vm, options = self._vms[name], pulumi.InvokeOptions(provider=self._provider)
        try:
            result = await pulumi.runtime.invoke_async(
                "proxmoxve:index/getVm:getVm", {"nodeName": host or vm.host, "id": vm.vm_id}, options
            )
        except Exception as error:  # the SDK raises a plain Exception
            for hint in credential_hints(str(error)):
                pulumi.log.warn(hint)
            return None
        return bool(result["status"] != "stopped") if result else None  # A provider with an unknown token is not asked.

    async def has_tpm(self, node: ProxmoxNode) -> bool | None:
        """Return whether the VM with a node's ID has a TPM, or None if that is unknown."""
        vm = (await self.observations.first(node.vm_id)).vm
        return "tpmstate0" in vm.config if vm else None

    async def leaving_vms(self, names: Collection[str]) -> LeavingVms | None:
        """Return what another process needs to check these nodes' VMs, or None without a VM or an API token."""
        identities = [vm.identity(name) for name, vm in self._vms.items() if name in names]
        if identities and (token := await _read_token(self._config)):
            return LeavingVms(proxmox_login(self._settings, token), identities)
        return None

    async def ask[T](self, subject: str, query: Callable[[Client], Awaitable[T]]) -> T | None:
        """Run a query. If that is not possible, warn that ``subject`` was not checked, and return None."""
        try:
            return await self.require(subject, query)
        except ProxmoxError as error:
            pulumi.log.warn(f"could not check {subject}: {error}")
            return None

    async def require[T](self, subject: str, query: Callable[[Client], Awaitable[T]]) -> T | None:
        """Run a query that a step depends on. Raises ProxmoxError. Only without an API token, warn and return None."""
        client = await self._open_client()
        if client is None:
            warn_without_token(subject)
            return None
        async with client:
            return await query(client)


def warn_without_token(subject: str) -> None:
    """Warn that a check is left out. A program that passes its own provider may have no API token."""
    pulumi.log.warn(f"could not check {subject}: {API_TOKEN} is not set to an API token")


async def open_client(settings: ProxmoxSettings, config: pulumi.Config, state: StateIndex) -> Client | None:
    """Return a client, or None without an API token. A program that passes its own provider may have none."""
    if token := await _read_token(config):
        return platform_client(proxmox_login(settings, token), state)
    return None


async def _read_token(config: pulumi.Config) -> str | None:
    secret = config.get_secret(API_TOKEN)
    if secret is not None and is_token(token := await secret.future() or ""):
        return token
    return None
