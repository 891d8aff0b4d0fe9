"""``python -m tests.stack.probing KUBECONFIG STOP``: asks /readyz at the endpoint every 200 ms, as users do."""

import asyncio
import json
import ssl
import sys
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from talosapi.kubernetes import PORT, KubernetesError, readyz
from tests.stack.beside import arguments, ready

EVERY, WITHIN, LONGEST = 0.2, 1.0, 10.0  # seconds
LEADERLESS = "only etcd is not ready"


@dataclass
class Probes:
    """What came of them. A call that is cut off or turned away is made once more, at once.

    No load balancer can spare its users the call that it has passed to an API server in the moment that it stops.

    ``failed``: the last words of probes without a yes; ``repeated``: the first of those with a second call;
    ``late``: how many took more than a second, which only a quiet host can judge. ``leaderless``: how many ended with
    only etcd not ready: it chooses a leader, on a busy host at any time. ``breaks``: first calls that were under way
    together and failed otherwise are one. ``gap`` is the longest time from one yes to the next, in seconds.
    """

    asked: int = 0
    late: int = 0
    leaderless: int = 0
    failed: list[str] = field(default_factory=list)
    repeated: list[str] = field(default_factory=list)
    breaks: int = 0
    gap: float = 0.0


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


async def _ask_all_the_time(url: str, context: ssl.SSLContext, stop: Path) -> Probes:
    clock = asyncio.get_running_loop().time
    found, last, under_way = Probes(), clock(), set[asyncio.Task[None]]()
    broke = 0.0

    async def ask() -> None:
        nonlocal last, broke
        begun = clock()
        why = await _why_not(url, context)
        if why and why != LEADERLESS:
            found.repeated.append(why)
            found.breaks, broke = found.breaks + (begun > broke), clock()
            why = await _why_not(url, context)
        if why == LEADERLESS:
            found.leaderless += 1
        elif why:
            found.failed.append(why)
        else:
            found.late += clock() - begun > WITHIN
            found.gap, last = max(found.gap, clock() - last), clock()

    while not stop.exists():
        found.asked += 1
        task = asyncio.create_task(ask())
        under_way.add(task)
        task.add_done_callback(under_way.discard)
        await asyncio.sleep(EVERY)
    await asyncio.gather(*under_way)
    found.gap = max(found.gap, clock() - last)
    return found


if __name__ == "__main__":
    ready()
    probes = asyncio.run(_ask_all_the_time(*arguments()))
    sys.stdout.write(json.dumps(vars(probes)))
