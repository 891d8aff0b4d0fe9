"""Measure the availability of the Kubernetes API by requesting /readyz every 200 ms."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from itertools import groupby
from operator import itemgetter
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.machine.pki import CURVE
from tests.e2e.support.kubernetes_api import server_url
from tests.e2e.support.runner import is_stopped, signal_ready

INTERVAL, SLOW, TIMEOUT = 0.2, 1.0, 10.0  # seconds
LEADERLESS = "only etcd is not ready"
Renew = Callable[[], Awaitable[ssl.SSLContext | None]]


@dataclass
class Probes:
    """The results of probing. A request that fails is retried once, immediately.

    No load balancer can save a request that it has forwarded to an API server just as that server stops.

    Attributes:
        sent: The number of probes.
        slow: The number that took more than a second. It is meaningful only on an idle host.
        leaderless: The number for which only etcd was not ready. On a busy host etcd can hold an election at any time.
        failed: The errors of the probes whose retry failed too.
        retried: The first errors of the probes that were retried.
        interruptions: The number of retries. Requests that were in flight together count once.
        longest_gap: The longest time between two successful probes, in seconds.
        outages: The times of the first and the last probe of each series of failed probes.
    """

    sent: int = 0
    slow: int = 0
    leaderless: int = 0
    failed: list[str] = field(default_factory=list)
    retried: list[str] = field(default_factory=list)
    interruptions: int = 0
    longest_gap: float = 0.0
    outages: list[tuple[float, float]] = field(default_factory=list)


def cheap_tls_context(kubeconfig: str) -> ssl.SSLContext:
    """Return a TLS context with a fast key exchange, for monitors that connect several times a second."""
    context = Identity.of(kubeconfig).context()
    context.set_ecdh_curve(CURVE)
    return context


async def repeat(action: Callable[[], Coroutine[Any, Any, None]], interval: float, stopped: Callable[[], bool]) -> int:
    """Start an action at a fixed rate until ``stopped``, wait for those in flight, and return how many started."""
    count, in_flight = 0, set[asyncio.Task[None]]()
    while not stopped():
        count += 1
        task = asyncio.create_task(action())
        in_flight.add(task)
        task.add_done_callback(in_flight.discard)
        await asyncio.sleep(interval)
    await asyncio.gather(*in_flight)
    return count


async def _readyz_error(url: str, context: ssl.SSLContext) -> str:
    """Return why the API server is not ready, or an empty string."""
    server = urlsplit(url)
    mapped = address_map.url(server.hostname or "", server.port or KUBERNETES_API_PORT)
    try:
        async with Client(mapped, context, timeout=TIMEOUT) as api:
            response = await api.readiness()
    except KubernetesError as error:
        return str(error)
    if response.failing and {*response.failing} <= {"etcd", "etcd-readiness"}:
        return LEADERLESS
    return "" if response.ready else f"{response.status}: {', '.join(response.failing)}"


async def probe(url: str, context: ssl.SSLContext, stopped: Callable[[], bool], renew: Renew | None = None) -> Probes:
    """Probe until ``stopped``. Before a retry, ``renew`` returns a current TLS context if it can."""
    clock = asyncio.get_running_loop().time
    probes, samples = Probes(), list[tuple[float, bool]]()
    last_success, last_interruption = clock(), 0.0

    async def probe_once() -> None:
        nonlocal last_success, last_interruption, context
        started = clock()
        error = await _readyz_error(url, context)
        answered = clock()
        if error and error != LEADERLESS:
            probes.retried.append(error)
            probes.interruptions += started > last_interruption
            last_interruption = clock()
            context = (renew and await renew()) or context
            error = await _readyz_error(url, context)
        samples.append((answered, error not in ("", LEADERLESS)))
        if error == LEADERLESS:
            probes.leaderless += 1
        elif error:
            probes.failed.append(error)
        else:
            probes.slow += clock() - started > SLOW
            probes.longest_gap, last_success = max(probes.longest_gap, clock() - last_success), clock()

    probes.sent = await repeat(probe_once, INTERVAL, stopped)
    probes.longest_gap = max(probes.longest_gap, clock() - last_success)
    series = [list(group) for failed, group in groupby(sorted(samples), key=itemgetter(1)) if failed]
    probes.outages = [(failures[0][0], failures[-1][0]) for failures in series]
    return probes


async def monitor_readyz(kubeconfig: str, url: str = "") -> Probes:
    """Probe ``url``, by default the kubeconfig's server, for ``Rehearsal.monitor``."""
    signal_ready()
    return await probe(url or server_url(kubeconfig), cheap_tls_context(kubeconfig), is_stopped)
