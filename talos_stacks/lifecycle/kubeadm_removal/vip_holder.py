"""Find the kubeadm control plane on which keepalived or kube-vip holds the VIP."""

import asyncio
from collections.abc import Sequence

from talos_stacks.clients.talos import https
from talos_stacks.core.ports import KUBERNETES_API_PORT


async def find_vip_holder(vip: str, addresses: Sequence[str]) -> str | None:
    """Return the address whose API server presents the same certificate as the VIP, if there is one."""
    requests = (https.certificate(address, KUBERNETES_API_PORT) for address in (vip, *addresses))
    vip_certificate, *certificates = await asyncio.gather(*requests)
    if vip_certificate is None or vip_certificate not in certificates:
        return None
    return addresses[certificates.index(vip_certificate)]
