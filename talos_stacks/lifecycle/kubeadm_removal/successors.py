"""Wait until the Talos nodes of a migration can take pods. A healthy kubelet does not prove that."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import Client, Node, nodes
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.health.workload.spec import SKIP, is_skipped
from talos_stacks.lifecycle.kubeadm_removal.labels import copy_labels
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.pod_network import wait_for_pod_network
from talos_stacks.lifecycle.node.spec import NodeRef

_WAITING_FOR = "the successor to accept pods"
_JOIN_HINT = (
    "the node joins with kubeadm's bootstrap token, which may have expired, through an API server whose certificate"
    " must also be valid for localhost"
)
_CLOUD_HINT = "see the log of the cloud controller manager, which finds a Node's server by its name"
_STOP = "no further kubeadm machine is removed until you fix that and run the update again"


async def wait_for_successor(
    successor: NodeRef, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """Wait until a node has a Node that is ready and initialized by the cloud. Raises NotReady and KubernetesError.

    The Node gets the labels of its predecessor as soon as it registers, while it is still tainted as not ready.
    """

    async def check(api: Client) -> Unmet | None:
        node = await nodes.node_at(api, successor.address, successor.name)
        if node is None or node.is_foreign:
            hint = f"see `talosctl -n {successor.address} logs kubelet`; {_JOIN_HINT}"
            return _unmet("its Node is not registered", hint)
        await copy_labels(api, node, successor.name)
        return _find_obstacle(node)

    await poll_api(client_pool, control_planes, successor, wait_options, check)


async def wait_until_connected(
    successors: Sequence[NodeRef], control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """After `wait_for_successor`, wait until the pod network of these nodes works. Raises NotReady."""
    if is_skipped():
        warn(wait_options.report, f"not checking the pod network of {successors[-1].name}, because {SKIP} is set")
    else:
        await wait_for_pod_network(successors, control_planes, client_pool, wait_options, _STOP)


def _find_obstacle(node: Node) -> Unmet | None:
    if not node.is_initialized:  # This comes first, because a CNI can need the addresses that the cloud sets.
        return _unmet("the cloud has not initialized its Node", _CLOUD_HINT)
    if not node.ready:
        return _unmet("its Node is not ready", f"see `kubectl describe node {node.name}`, and the CNI's pod there")
    return None


def _unmet(seen: str, hint: str) -> Unmet:
    return Unmet(seen, f"{hint}; {_STOP}", _WAITING_FOR)
