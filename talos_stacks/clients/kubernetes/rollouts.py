"""Whether the pods of Deployments, DaemonSets and StatefulSets are those that their manifests ask for."""

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.objects import Object

_COUNTS = {
    # What is to be there, what is of the newest kind, what serves.
    "Deployment": ("replicas", "updatedReplicas", "availableReplicas"),
    "DaemonSet": ("desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"),
    "StatefulSet": ("replicas", "updatedReplicas", "availableReplicas"),
}


async def down(client: Client) -> int | None:
    """Return how many Nodes cannot run pods now; None where no Node can, as in a cluster without a network."""
    found = list(await nodes(client))
    able = sum(node.ready and not node.unschedulable for node in found)
    return len(found) - able if able else None


def rolls_out(found: Object) -> bool:
    """Whether an object has pods that are replaced when it changes."""
    strategy = (found.get("spec") or {}).get("updateStrategy") or {}
    return found.get("kind") in _COUNTS and not found["spec"].get("paused") and strategy.get("type") != "OnDelete"


def behind(found: Object, *, down: int, serves: bool) -> str:
    """Say what is missing until the pods are the newest, and with ``serves`` until they serve; empty when done.

    As many as there are Nodes ``down`` may be missing.
    """
    status, wants = found.get("status") or {}, _COUNTS[found["kind"]]
    wanted, updated, available = (int(status.get(key) or 0) for key in wants)
    if found["kind"] != "DaemonSet":
        wanted = int(found["spec"].get("replicas", 1))
    if status.get("observedGeneration", 0) < found["metadata"].get("generation", 0):
        return "its change is not taken up yet"
    if updated < wanted - down:
        return f"{updated} of {wanted} pods are new"
    return f"{available} of {wanted} pods are available" if serves and available < wanted - down else ""
