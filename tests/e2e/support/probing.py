"""``python -m tests.e2e.support.probing KUBECONFIG STOP``: asks /readyz at the endpoint every 200 ms, as users do."""

import asyncio
import json
import ssl
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from itertools import groupby
from operator import itemgetter
from urllib.parse import urlsplit

from talos_stacks.clients.talos.kubernetes import PORT, KubernetesError, readyz
from tests.e2e.support.beside import arguments, ready

EVERY, WITHIN, LONGEST = 0.2, 1.0, 10.0  # seconds
LEADERLESS = "only etcd is not ready"
Renew = Callable[[], Awaitable[ssl.SSLContext | None]]


@dataclass
class Probes:
    """What came of them. A call that is cut off or turned away is made once more, at once.

    No load balancer can spare its users the call that it has passed to an API server in the moment that it stops.

    ``failed``: the last words of probes without a yes; ``repeated``: the first of those with a second call;
    ``late``: how many took more than a second, which only a quiet host can judge. ``leaderless``: how many ended with
    only etcd not ready: it chooses a leader, on a busy host at any time. ``breaks``: first calls that were under way
    together and failed otherwise are one. ``gap`` is the longest time from one yes to the next, in seconds.
    ``outages`` has the times of the first and the last probe of each series of failed probes.
    """

    asked: int = 0
    late: int = 0
    leaderless: int = 0
    failed: list[str] = field(default_factory=list)
    repeated: list[str] = field(default_factory=list)
    breaks: int = 0
    gap: float = 0.0
    outages: list[tuple[float, float]] = field(default_factory=list)


async def _why_not(url: str, context: ssl.SSLContext) -> str:
    """Call once; return nothing for a yes."""
    at = urlsplit(url)
    try:
        said = await readyz(at.hostname or "", context, port=at.port or PORT, timeout=LONGEST)
    except KubernetesError as error:
        return str(error)
    if said.failing and {*said.failing} <= {"etcd", "etcd-readiness"}:
        return LEADERLESS
    return "" if said.ready else f"{said.status}: {', '.join(said.failing)}"


async def probe(url: str, context: ssl.SSLContext, stopped: Callable[[], bool], renew: Renew | None = None) -> Probes:
    """Probe until ``stopped``. ``renew`` returns a current TLS context, if it can, after a first call has failed."""
    clock = asyncio.get_running_loop().time
    found, last, under_way = Probes(), clock(), set[asyncio.Task[None]]()
    broke, samples = 0.0, list[tuple[float, bool]]()

    async def ask() -> None:
        nonlocal last, broke, context
        begun = clock()
        why = await _why_not(url, context)
        answered = clock()
        if why and why != LEADERLESS:
            found.repeated.append(why)
            found.breaks, broke = found.breaks + (begun > broke), clock()
            context = (renew and await renew()) or context
            why = await _why_not(url, context)
        samples.append((answered, why not in ("", LEADERLESS)))
        if why == LEADERLESS:
            found.leaderless += 1
        elif why:
            found.failed.append(why)
        else:
            found.late += clock() - begun > WITHIN
            found.gap, last = max(found.gap, clock() - last), clock()

    while not stopped():
        found.asked += 1
        task = asyncio.create_task(ask())
        under_way.add(task)
        task.add_done_callback(under_way.discard)
        await asyncio.sleep(EVERY)
    await asyncio.gather(*under_way)
    found.gap = max(found.gap, clock() - last)
    series = [list(group) for failed, group in groupby(sorted(samples), key=itemgetter(1)) if failed]
    found.outages = [(failures[0][0], failures[-1][0]) for failures in series]
    return found


if __name__ == "__main__":
    ready()
    url, context, stop = arguments()
    sys.stdout.write(json.dumps(vars(asyncio.run(probe(url, context, stop.exists)))))
