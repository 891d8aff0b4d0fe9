"""Bring the Nodes of a restored snapshot in line with the cluster's machines, and renew its record of hooks."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.machine_config import KUBELET
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health import kubelet
from talos_stacks.lifecycle.health.polling import WaitOptions, all_of, label, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.spec import NodeRef

_REGISTRATION_TIMEOUT = 120.0  # seconds


async def reconcile_nodes(
    control_planes: Sequence[NodeRef],
    workers: Sequence[NodeRef],
    others: Sequence[NodeRef],
    credentials: Credentials,
    wait_options: WaitOptions,
) -> None:
    """Have each worker without a Node register one, and warn about each Node without a machine.

    ``others`` are machines that may have a Node, but are left alone. Failures are warnings, because etcd is restored.
    """
    report = wait_options.report
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            found = list(await poll_api(client_pool, control_planes, control_planes[0], wait_options, nodes.nodes))
        except (NotReady, KubernetesError) as error:
            warn(report, f"cannot check the Nodes: {error}; restart the kubelet of each node that has none")
            return
        for node in found:
            if not any(node.is_at(machine.address, machine.name) for machine in (*control_planes, *workers, *others)):
                warn(
                    report,
                    f"the snapshot has the Node {node.name}, which is no node of this stack; if its machine is gone,"
                    f" run `kubectl delete node {node.name}`",
                )
        missing = [worker for worker in workers if not any(node.is_at(worker.address, worker.name) for node in found)]
        await all_of(_register(worker, control_planes, client_pool, wait_options) for worker in missing)


async def _register(
    worker: NodeRef, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    async def find_node(api: Client) -> Node | Unmet:
        node = await nodes.node_at(api, worker.address, worker.name)
        return node or Unmet("its restarted kubelet has registered none", "", "its Node")

    report = wait_options.report
    short = replace(wait_options, timeout=min(wait_options.timeout, _REGISTRATION_TIMEOUT))
    try:
        client = await client_pool.client(worker)
        if await kubelet.node_name(client) is None:
            return
        report(progress.activity(worker, "restarting its kubelet, because the snapshot has no Node for it"))
        await client.restart_service(KUBELET.name)
        await poll_api(client_pool, control_planes, worker, short, find_node)
    except (TalosError, NotReady, KubernetesError) as error:
        reason = error.seen if isinstance(error, NotReady) else error.message
        warn(report, f"{label(worker)}: has no Node: {reason}; {kubelet.registration_hint(worker)}")
    else:
        report(progress.activity(worker, "has a Node again"))
