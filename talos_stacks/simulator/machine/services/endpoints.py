"""Find a cluster's API servers as Talos does: by querying the cluster with a certificate that it issues itself."""

import asyncio
import contextlib
import ssl

from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.http import send_request
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.settings import Settings

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


def admin_tls(settings: Settings) -> ssl.SSLContext:
    """Return an admin TLS context. The server's certificate must be valid for the host that is connected to."""
    pair = settings.kubernetes_ca.issue("talos", [CLIENT_AUTH], organization="system:masters")
    return client_context(settings.accepted_kubernetes_cas, pair)


async def api_servers(settings: Settings) -> list[str]:
    """Return the addresses that the cluster endpoint resolves to, and those in the kubernetes EndpointSlice."""
    host, port = settings.endpoint
    addresses: list[str] = []
    with contextlib.suppress(OSError, TimeoutError):
        resolved = await asyncio.get_running_loop().getaddrinfo(host, port)
        addresses += [str(info[4][0]) for info in resolved]
        response = await send_request(host, port, admin_tls(settings), _SLICE)
        if response.status == 200:
            addresses += [
                address for endpoint in response.json()["endpoints"] or () for address in endpoint["addresses"]
            ]
    return list(dict.fromkeys(addresses))
