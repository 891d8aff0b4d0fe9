"""Keep a new VM from sharing its address with the VM that it succeeds, whose host may return at any time."""

import pulumi

from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import stale_uuids

from ..base import PlatformArgs
from .provider import settings_of
from .queries import open_client
from .stale import handle_stale_vms


class ReturningHosts:
    """Asks for the host of a rebuilt node's old VM again, before and after the new VM is created."""

    def __init__(self, args: PlatformArgs) -> None:
        self._args = args
        state = StateIndex(args.state)
        self._pool = state.outputs("PoolLegacy").get("poolId")
        self._uuids = stale_uuids(state, args.outage.stale_vms)
        self._old_vms: dict[int, str] = {}
        for vm_id, name in args.outage.stale_vms.items():
            if name in args.outage.given_up or name not in state.machines:
                self._old_vms[int(vm_id)] = name

    def hooks(self, name: str, others: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return the hooks of a node's VM. The creation can take minutes, so the host is also checked afterward."""
        if name not in self._old_vms.values():
            return others
        hook = pulumi.ResourceHook(f"stop the old VM of {name}", self._stop_old_vms)
        return pulumi.ResourceHookBinding.merge(
            others, pulumi.ResourceHookBinding(before_create=[hook], after_create=[hook])
        )

    async def _stop_old_vms(self, args: pulumi.ResourceHookArgs) -> None:
        client = await open_client(settings_of(self._args.topology), self._args.config, self._args.state)
        if client is None:  # Without a token, no update gives up a VM.
            return
        try:
            async with client:
                hosts, guests = await client.hosts(), await client.guests()
                returned = {
                    vm_id: name
                    for vm_id, name in self._old_vms.items()
                    if name == args.name and vm_id in guests and hosts.get(guests[vm_id]["node"])
                }
                await handle_stale_vms(
                    client, returned, guests, self._pool, lambda _: False, uuids=self._uuids, stops_all=True
                )
        except ProxmoxError as error:
            raise pulumi.RunError(
                f"{args.name}: its rebuild has stopped, because its old VM may run again with the same address:"
                f" {error}; run `talos-stacks up` again once Proxmox VE answers"
            ) from None
