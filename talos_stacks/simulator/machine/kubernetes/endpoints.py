"""Where the API servers of a cluster are, as Talos asks the cluster itself: with a certificate it signs for that."""

import asyncio
import contextlib
import ssl

from talos_stacks.machinery.pki import CLIENT
from talos_stacks.simulator.machine.http import ask
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.settings import Settings

_SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


def administrator(settings: Settings) -> ssl.SSLContext:
    """TLS of an administrator; the server's certificate must fit the name that it is asked under."""
    pair = settings.kubernetes_ca.issue("talos", [CLIENT], organization="system:masters")
    return client_context(settings.accepted_kubernetes_cas, pair)


async def api_servers(settings: Settings) -> list[str]:
    """The addresses behind the cluster's endpoint: where its name leads, and what its EndpointSlice lists."""
    host, port = settings.endpoint
    found: list[str] = []
    with contextlib.suppress(OSError, TimeoutError):
        resolved = await asyncio.get_running_loop().getaddrinfo(host, port)
        found += [str(where[4][0]) for where in resolved]
        answer = await ask(host, port, administrator(settings), _SLICE)
        if answer.status == 200:
            found += [address for each in answer.json()["endpoints"] or () for address in each["addresses"]]
    return list(dict.fromkeys(found))
