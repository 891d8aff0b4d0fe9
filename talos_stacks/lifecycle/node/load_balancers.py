"""Take a drained Node out of the cloud's load balancers before it goes down.

The service controller of k8s.io/cloud-provider keeps a Node in every load balancer while it is cordoned or not ready.
It reacts only to one label, with any value that does not mean false. So our value can say who has set it, and when.
Talos never takes over a label with another value than its own, and sets its own once ours is gone (``ApplyLabels``).
"""

import math
import re
import time

from talos_stacks.clients.kubernetes import Client, Node, nodes
from talos_stacks.clients.kubernetes.objects import list_items
from talos_stacks.lifecycle.node.annotations import CORDON, FOREIGN_CORDON

EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"
_OWN_VALUE = re.compile(r"talos-stacks-(\d+)")
_AUTOSCALER_TAINT = "ToBeDeletedByClusterAutoscaler"
"""The service controller also leaves out a Node with this taint."""
_PAGE = 50  # objects


def excluded_since(node: Node) -> int | None:
    """Return the Unix time at which we labeled the Node, or None if it has no label of ours."""
    match = _OWN_VALUE.fullmatch(node.labels.get(EXCLUDED, ""))
    return int(match[1]) if match else None


async def exclude(client: Client, node: Node) -> int | None:
    """Label a cordoned Node if that helps, and return since when it has our label. Raises KubernetesError.

    The label never comes without the annotation of our cordon, so that whatever cleans up after a drain finds it.
    """
    since = excluded_since(node)
    if since is None:
        if EXCLUDED in node.labels or not await _has_load_balancer(client) or not await _has_other_member(client, node):
            return None
        since = math.ceil(time.time())
    elif CORDON in node.annotations:
        return since
    annotations = {CORDON: node.annotations.get(CORDON, FOREIGN_CORDON)}
    await nodes.annotate(client, node.name, annotations, labels={EXCLUDED: f"talos-stacks-{since}"})
    return since


async def _has_load_balancer(client: Client) -> bool:
    async for service in list_items(client, "/api/v1/services", _PAGE):
        if service["spec"].get("type") == "LoadBalancer":
            return True
    return False


async def _has_other_member(client: Client, node: Node) -> bool:
    """A cordoned Node may be about to leave too. Each is cordoned before it asks, so a batch never takes them all."""
    async for item in list_items(client, "/api/v1/nodes", _PAGE):
        other = Node.of(item)
        is_member = EXCLUDED not in other.labels and all(key != _AUTOSCALER_TAINT for key, _, _ in other.taints)
        if other.name != node.name and is_member and other.ready and not other.unschedulable:
            return True
    return False
