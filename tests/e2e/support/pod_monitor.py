"""Track the minimum number of running pods of a Deployment with two replicas and a disruption budget of one."""

import asyncio
from contextlib import suppress

from talos_stacks.clients.kubernetes import Client, KubernetesError
from tests.e2e.support.kubernetes_api import budgeted_workload, server_url, wait_until_evictable
from tests.e2e.support.probing import INTERVAL, cheap_tls_context
from tests.e2e.support.runner import is_stopped, signal_ready

_NAME = "web"


async def _running_pods(client: Client) -> int:
    """Count the pods that run and are not terminating."""
    pods = (await client.get("/api/v1/namespaces/default/pods", labelSelector=f"app={_NAME}"))["items"]
    return sum(pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"] for pod in pods)


async def _deploy(client: Client) -> None:
    for path, manifest in budgeted_workload(_NAME).items():
        await client.post(path, manifest)
    while await _running_pods(client) < 2:
        await asyncio.sleep(INTERVAL)
    await wait_until_evictable(client, _NAME)


async def monitor_pods(kubeconfig: str) -> dict[str, int]:
    """Create the Deployment and its budget, then count its pods until the test stops this monitor."""
    url, context = server_url(kubeconfig), cheap_tls_context(kubeconfig)
    async with Client(url, context) as client:
        await _deploy(client)
    signal_ready()
    minimum, samples = 2, 0
    while not is_stopped():
        with suppress(KubernetesError):  # ``monitor_readyz`` counts the API's outages.
            # Connect each time: an open connection could lead to a machine that is gone.
            async with Client(url, context, timeout=1.0) as client:
                minimum, samples = min(minimum, await _running_pods(client)), samples + 1
        await asyncio.sleep(INTERVAL)
    return {"minimum": minimum, "samples": samples}
