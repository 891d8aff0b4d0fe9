"""Check once a second that a kubeconfig, a Secret and a service account token from before a migration still work."""

import asyncio
from dataclasses import dataclass, field
from http import HTTPStatus

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.kubernetes_api import server_url
from tests.e2e.support.probing import TIMEOUT, cheap_tls_context, repeat
from tests.e2e.support.runner import is_stopped, signal_ready

_SECRETS = "/api/v1/namespaces/default/secrets"
_TOKEN = "/api/v1/namespaces/default/serviceaccounts/default/token"
_TOKEN_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
_INTERVAL = 1.0  # seconds
_SHUTDOWN_STATUSES = (None, HTTPStatus.SERVICE_UNAVAILABLE)
"""How an API server that is stopping fails a request. Kubernetes clients retry these, and so does the monitor."""


@dataclass
class Continuity:
    """The results of the checks.

    Attributes:
        checks: The number of checks.
        revision: The highest etcd revision so far.
        wrong: The responses that contradict the state before the migration.
        failed: The errors of requests that were rejected, or that failed on every retry.
        longest_gap: The longest time between two successful checks, in seconds.
    """

    checks: int = 0
    revision: int = 0
    wrong: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    longest_gap: float = 0.0


async def _discrepancy(client: Client, token: str, results: Continuity) -> str:
    """Return what has changed, or an empty string."""
    if (await client.get(f"{_SECRETS}/before"))["data"] != {"key": "dmFsdWU="}:
        return "the Secret has changed"
    highest = results.revision
    events = await client.get("/api/v1/namespaces/none/events")  # The API server never caches events.
    revision = int(events["metadata"]["resourceVersion"])
    if revision < highest:
        return f"revision {revision} after {highest}"
    results.revision = max(results.revision, revision)
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    status = (await client.post(_TOKEN_REVIEWS, review))["status"]
    return "" if status.get("authenticated") else f"the token was rejected: {status.get('error')}"


async def monitor_continuity(kubeconfig: str) -> Continuity:
    """Create the Secret and the token, then check them over a new connection each time."""
    url, context = server_url(kubeconfig), cheap_tls_context(kubeconfig)
    async with Client(url, context) as client:
        await client.post(_SECRETS, {"metadata": {"name": "before"}, "stringData": {"key": "value"}})
        token = (await client.post(_TOKEN, {"spec": {"expirationSeconds": 7200}}))["status"]["token"]
    signal_ready()
    clock = asyncio.get_running_loop().time
    results, last_success = Continuity(), clock()

    async def check(retries: int = 3) -> None:
        nonlocal last_success
        try:
            async with Client(url, context, timeout=TIMEOUT) as client:
                if discrepancy := await _discrepancy(client, token, results):
                    results.wrong.append(discrepancy)
                    return
        except KubernetesError as error:
            if retries and error.status in _SHUTDOWN_STATUSES:
                await check(retries - 1)
            else:
                results.failed.append(str(error))
            return
        results.longest_gap, last_success = max(results.longest_gap, clock() - last_success), clock()

    results.checks = await repeat(check, _INTERVAL, is_stopped)
    results.longest_gap = max(results.longest_gap, clock() - last_success)
    return results
