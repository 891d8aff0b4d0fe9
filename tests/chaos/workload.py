"""A campaign's calls to Kubernetes: a DaemonSet that stands for the manifests, and the Leases."""

import time

from talos_stacks.clients.kubernetes import Client, controllers, nodes
from talos_stacks.clients.kubernetes.client import unless_not_found
from tests.e2e.support.kubernetes_api import connect
from tests.simulator.machine.lab import until

_DAEMON_SET = "/apis/apps/v1/namespaces/kube-system/daemonsets/agent"


async def change_daemon_set(kubeconfig: str) -> str:
    """Start a rolling update while one Node is down, and return what it waits for."""
    async with connect(kubeconfig) as client:
        for version in ("old", str(time.time())):
            spec = {"template": {"metadata": {"labels": {"version": version}}}}
            await client.apply(_DAEMON_SET, {"metadata": {"name": "agent"}, "spec": spec}, "chaos")
        pending = await controllers.read_pending(client, await client.get(_DAEMON_SET), list(await nodes.nodes(client)))
        return pending.reason if pending and not pending.is_excused else ""


async def wait_for_daemon_set(client: Client, within: float) -> None:
    """Wait for the DaemonSet, if there is one, as the manifest step does."""

    async def is_rolled_out() -> bool:
        # The mini API server has no pods for a DaemonSet, so the status alone decides.
        down = sum(not node.ready or node.unschedulable for node in await nodes.nodes(client))
        return not controllers.pending_reason(await client.get(_DAEMON_SET), down=down)

    with unless_not_found():
        await until(is_rolled_out, "the DaemonSet to roll out", within)


async def assert_no_node_is_cut_off(client: Client) -> None:
    """Assert that every Node renews its Lease."""
    start = time.time()
    for node in await nodes.nodes(client):

        async def has_renewed(name: str = node.name) -> bool:
            return await nodes.last_heartbeat(client, name) > start

        await until(has_renewed, f"{node.name} to renew its Lease", within=30)


async def assert_cluster_works(kubeconfig: str) -> None:
    """Assert that no Node is cut off, and that the DaemonSet rolls out."""
    async with connect(kubeconfig) as client:
        await assert_no_node_is_cut_off(client)
        await wait_for_daemon_set(client, 30)
