"""The certificates of a node's API server and admin client, and how Talos finds the cluster's API servers."""

import asyncio
import contextlib
import ssl

from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH
from talos_stacks.simulator.machine.http import send_request
from talos_stacks.simulator.machine.pki import CertKeyPair, client_context
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import NodeView

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
_SERVICE_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "localhost", "127.0.0.1")


def api_server_certificate(node: NodeView) -> CertKeyPair:
    settings = node.settings
    hosts = (*_SERVICE_NAMES, node.hostname, node.address, settings.endpoint[0], *settings.api_sans, *settings.vips)
    return settings.kubernetes_ca.issue("kube-apiserver", [SERVER_AUTH], hosts=[*filter(None, dict.fromkeys(hosts))])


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
