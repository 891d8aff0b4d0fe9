"""Rollout status of Deployments, DaemonSets and StatefulSets."""

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.findings import join_names

_COUNTS = {
    # Status fields for the desired, updated and available pods.
    "Deployment": ("replicas", "updatedReplicas", "availableReplicas"),
    "DaemonSet": ("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"),
    "StatefulSet": ("replicas", "updatedReplicas", "availableReplicas"),
}


async def count_unavailable_nodes(client: Client) -> int | None:
    """Return how many Nodes cannot run pods; None if no Node can, as in a cluster without a CNI."""
    all_nodes = list(await nodes(client))
    usable = sum(node.ready and not node.unschedulable for node in all_nodes)
    return len(all_nodes) - usable if usable else None


def has_rolling_update(workload: Object) -> bool:
    """Return whether changing this object starts a rolling update of pods."""
    strategy = (workload.get("spec") or {}).get("updateStrategy") or {}
    return workload.get("kind") in _COUNTS and not workload["spec"].get("paused") and strategy.get("type") != "OnDelete"


async def read_pending_reason(client: Client, path: str, *, down: int, require_available: bool) -> str:
    """Return the ``pending_reason`` of the workload at a path, with the dead Nodes that can hold up a DaemonSet.

    The pod on such a Node never terminates, so the DaemonSet controller does not pass over it.
    """
    workload = await client.get(path)
    reason = pending_reason(workload, down=down, require_available=require_available)
    if not (reason and down and workload["kind"] == "DaemonSet"):
        return reason
    dead = await dead_nodes(client)
    if not dead:
        return reason
    return (
        f"{reason}, and a pod on a dead Node counts against its maxUnavailable: repair {join_names(dead, limit=5)},"
        " or set `retire: true`, which gives up the node's local data (docs/how-to/dead-node.md)"
    )


async def dead_nodes(client: Client) -> list[str]:
    """Return the Nodes whose kubelets have stopped reporting."""
    return [node.name for node in await nodes(client) if not node.is_reporting]


def pending_reason(workload: Object, *, down: int, require_available: bool) -> str:
    """Return why a rollout is incomplete, or "". With ``require_available``, the pods must also be available.

    ``down`` is the number of unavailable Nodes. That many pods may be missing.
    """
    status, fields = workload.get("status") or {}, _COUNTS[workload["kind"]]
    desired, updated, available = (int(status.get(key) or 0) for key in fields)
    if workload["kind"] != "DaemonSet":
        desired = int(workload["spec"].get("replicas", 1))
    if status.get("observedGeneration", 0) < workload["metadata"].get("generation", 0):
        return "its controller has not observed the change yet"
    if updated < desired - down:
        return f"{updated} of {desired} pods are updated"
    return f"{available} of {desired} pods are available" if require_available and available < desired - down else ""
