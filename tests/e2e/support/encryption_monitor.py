"""Check continuously that every API server can read the Secrets that the others write."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from http import HTTPStatus

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.probing import cheap_tls_context
from tests.e2e.support.runner import is_stopped, signal_ready

_SECRETS = "/api/v1/namespaces/default/secrets"
_INTERVAL = 0.1  # seconds


@dataclass
class SecretAccess:
    """The number of successful requests, and the errors of API servers that could not decrypt a Secret."""

    succeeded: int = 0
    unreadable: list[str] = field(default_factory=list)


async def monitor_secret_access(kubeconfig: str, urls: list[str]) -> SecretAccess:
    """Have the API servers write in turn. After each write, all of them read that Secret and list all Secrets."""
    results, count, context = SecretAccess(), 0, cheap_tls_context(kubeconfig)
    async with AsyncExitStack() as stack:
        servers = [await stack.enter_async_context(Client(url, context)) for url in urls]
        for index, server in enumerate(servers):
            await server.post(_SECRETS, {"metadata": {"name": f"written-by-{index}"}})
        signal_ready()
        while not is_stopped():
            count += 1
            index = count % len(servers)
            secret = f"{_SECRETS}/written-by-{index}"
            requests = [servers[index].merge(secret, {"stringData": {"count": str(count)}})]
            requests += [server.get(path) for server in servers for path in (secret, _SECRETS)]
            for request in requests:
                try:
                    await request
                    results.succeeded += 1
                except KubernetesError as error:
                    # Other errors are expected: a restarting server does not answer, or has not loaded RBAC yet.
                    if error.status == HTTPStatus.INTERNAL_SERVER_ERROR:
                        results.unreadable.append(str(error))
            await asyncio.sleep(_INTERVAL)
    return results
