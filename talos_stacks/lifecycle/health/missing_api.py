"""Explain why a cluster has no ready Kubernetes API server."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import Addressable, ClientPool, has_talos
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, ETCD, KUBELET, STATIC_PODS, TIME, Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.probes import QUICK_PROBE

_PREREQUISITES = (API_RESPONDS, TIME, ETCD, KUBELET, STATIC_PODS)
"""What an API server needs, in the order in which a control plane gets there."""


async def explain_missing_api(
    error: NotReady, client_pool: ClientPool, control_planes: Sequence[Addressable], wait_options: WaitOptions
) -> Unmet:
    """Add the first unmet condition of the control plane that has come furthest, because one API server is enough.

    For a brief wait, the result is final if it is so on every control plane. A longer one may still see the repair.
    """
    plain = Unmet(error.seen, error.hint, error.waiting_for)
    within = min(wait_options.call_timeout, wait_options.timeout / (len(control_planes) + 2))

    async def diagnose(node: Addressable) -> tuple[int, Unmet]:
        try:
            async with asyncio.timeout(within):
                for progress, condition in enumerate(_PREREQUISITES):
                    if unmet := await condition.unmet(client_pool, node):
                        waiting_for = f"{error.waiting_for}, which needs {unmet.waiting_for} on {node.name}"
                        return progress, Unmet(unmet.seen, unmet.hint, waiting_for, final=unmet.final)
        except TimeoutError:
            return 0, plain
        return len(_PREREQUISITES), plain

    results = await asyncio.gather(*map(diagnose, filter(has_talos, control_planes)))
    if not results:
        return plain
    _, furthest = max(results, key=lambda result: result[0])
    is_hopeless = sum(unmet.final for _, unmet in results) == len(control_planes)
    return replace(furthest, final=is_hopeless and wait_options.timeout <= QUICK_PROBE.timeout)
