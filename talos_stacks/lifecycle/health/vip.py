"""Move the VIP off a control plane before its API server restarts, or its etcd member is cut off.

Talos keeps the VIP on a node whose API server is down, even permanently. It gives the VIP up when the kubelet stops,
and then queues for it behind the other control planes. Restarting the kubelet leaves all pods running.
"""

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.talos import NotReady, TalosError, https
from talos_stacks.clients.talos.machine_config import KUBELET
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.lifecycle.health.conditions import Condition
from talos_stacks.lifecycle.health.polling import WaitOptions, assume, label, poll_until, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet

_TIMEOUT = 30.0  # seconds


async def hand_off(
    client_pool: ClientPool, machine: Addressable, wait_options: WaitOptions, peers: Sequence[Addressable] = ()
) -> None:
    """Move the VIP to another control plane if this one holds it. A failure is only reported: the change may fix it.

    With ``peers``, the other control planes, wait until one of them holds it. While the VIP has no holder, the next
    control plane to change would look safe, and could win the election just before its API server stops.
    """

    async def query() -> bool | Unknown:
        try:
            return await holds_vip(client_pool, machine)
        except TalosError as error:
            return Unknown.from_error(error)

    consequence = f"{label(machine)}: does not answer, so if it holds a VIP, that may be down during this change"
    if not assume(await retry_unknown(query, wait_options), False, wait_options.report, consequence):
        return
    try:
        await (await client_pool.client(machine)).restart_service(KUBELET.name)
        short = replace(wait_options, timeout=min(wait_options.timeout, _TIMEOUT))
        await poll_until(machine, lambda: _moved(peers).unmet(client_pool, machine), short)
        wait_options.report(progress.activity(machine, "moved the VIP to another control plane"))
    except NotReady, TalosError:
        wait_options.report(progress.warning(machine, "could not move the VIP, which may be down during this change"))


async def holds_vip(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether a node has the VIP now. Raises TalosError."""
    addresses = await (await client_pool.client(machine)).resources("network-config", "AddressSpecs.net.talos.dev")
    return any(name.startswith("vip/") for name in addresses)


async def find_vip_holder(vip: str, addresses: Sequence[str]) -> str | None:
    """Return the address whose API server presents the same certificate as the VIP, if there is one."""
    requests = (https.certificate(address, KUBERNETES_API_PORT) for address in (vip, *addresses))
    vip_certificate, *certificates = await asyncio.gather(*requests)
    if vip_certificate is None or vip_certificate not in certificates:
        return None
    return addresses[certificates.index(vip_certificate)]


def _moved(peers: Sequence[Addressable]) -> Condition:
    async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        if await holds_vip(client_pool, machine):
            return Unmet("the node holds the VIP", "")
        for peer in peers:
            with contextlib.suppress(TalosError):
                if await holds_vip(client_pool, peer):
                    return None
        return Unmet("no control plane holds the VIP", "") if peers else None

    return Condition("the VIP to move to another control plane", check)
