"""Probe every API server and the endpoint while a command runs."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from itertools import combinations, product

from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.kubernetes import Identity
from tests.e2e.support.probing import Probes, probe
from tests.real.cluster import Cluster
from tests.real.expectations import expect
from tests.real.settings import CONTROL_PLANES


@asynccontextmanager
async def probing(cluster: Cluster, *, follow_ca: bool = False) -> AsyncIterator[dict[str, Probes]]:
    """Probe during the block. Afterwards the yielded dict has the results by server.

    With ``follow_ca``, a probe that fails gets a current kubeconfig from Talos before its second call.
    """

    async def renew() -> ssl.SSLContext | None:
        try:
            async with cluster.talos(CONTROL_PLANES[0]) as client:
                return Identity.of(await client.kubeconfig()).context()
        except TalosError:
            return None

    stop, context, results = asyncio.Event(), cluster.kubernetes_identity().context(), dict[str, Probes]()
    probes = (probe(url, context, stop.is_set, renew if follow_ca else None) for url in cluster.api_urls.values())
    running = asyncio.gather(*probes)
    try:
        yield results
    finally:
        stop.set()
        results.update(zip(cluster.api_urls, await running, strict=True))


def expect_one_down_at_most(results: Mapping[str, Probes]) -> None:
    for one, other in combinations(CONTROL_PLANES, 2):
        for (start, end), (other_start, other_end) in product(results[one].outages, results[other].outages):
            overlap = min(end, other_end) - max(start, other_start)
            expect(overlap < 0, f"the API servers on {one} and {other} were down together for {overlap:.1f} s")


def describe_outages(results: Mapping[str, Probes]) -> str:
    seconds = {server: sum(end - start for start, end in probes.outages) for server, probes in results.items()}
    downtimes = ", ".join(f"{server} {total:.0f} s" for server, total in seconds.items())
    return f"{sum(probes.sent for probes in results.values())} probes; downtime: {downtimes}"
