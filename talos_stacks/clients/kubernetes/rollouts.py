"""Rollout status of Deployments, DaemonSets and StatefulSets.

The rules are those of `kubectl rollout status` (pkg/polymorphichelpers/rollout_status.go), except that a StatefulSet's
pods must be available and not only ready, and that a Deployment may still finish after its progress deadline.
"""

from talos_stacks.clients.kubernetes import pods
from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.findings import join_names

_KINDS = ("Deployment", "DaemonSet", "StatefulSet")


async def count_unavailable_nodes(client: Client) -> int | None:
    """Return how many Nodes cannot run pods; None if no Node can, as in a cluster without a CNI."""
    all_nodes = list(await nodes(client))
    usable = sum(node.ready and not node.unschedulable for node in all_nodes)
    return len(all_nodes) - usable if usable else None


def has_rolling_update(workload: Object) -> bool:
    """Return whether changing this object starts a rolling update of pods."""
    strategy = (workload.get("spec") or {}).get("updateStrategy") or {}
    return workload.get("kind") in _KINDS and not workload["spec"].get("paused") and strategy.get("type") != "OnDelete"


async def read_pending_reason(client: Client, path: str, *, down: int, require_available: bool) -> str:
    """Return the ``pending_reason`` of the workload at a path, with the dead Nodes that can hold up a DaemonSet.

    The pod on such a Node never terminates, so the DaemonSet controller does not pass over it. ``down`` is the number
    of unavailable Nodes. They excuse only the pods that they can hold up.
    """
    workload = await client.get(path)
    reason = pending_reason(workload, down=0, require_available=require_available)
    if not (reason and down):
        return reason
    excused = min(down, await _count_stranded_pods(client, workload))
    reason = pending_reason(workload, down=excused, require_available=require_available)
    has_old_pods = pending_reason(workload, down=excused, require_available=False)
    dead = await dead_nodes(client) if has_old_pods and workload["kind"] == "DaemonSet" else []
    if not dead:
        return reason
    return (
        f"{reason}, and a pod on a dead Node counts against its maxUnavailable: repair {join_names(dead, limit=5)},"
        " or set `retire: true`, which gives up the node's local data (docs/how-to/dead-node.md)"
    )


async def _count_stranded_pods(client: Client, workload: Object) -> int:
    """Return how many of a workload's pods have no ready Node to run on, or 0 if another pod is to blame too."""
    ready = {node.name for node in await nodes(client) if node.ready}
    controller = Controller.of(workload)
    stranded = 0
    async for pod in Controllers(client).pods(controller.reference, controller.selector):
        if pods.is_finished(pod):
            continue
        node = pod["spec"].get("nodeName")
        if pods.is_unschedulable(pod) or (node and node not in ready):
            stranded += 1
        elif not pods.is_serving(pod):
            return 0
    return stranded


async def dead_nodes(client: Client) -> list[str]:
    """Return the Nodes whose kubelets have stopped reporting."""
    return [node.name for node in await nodes(client) if not node.is_reporting]


def pending_reason(workload: Object, *, down: int, require_available: bool) -> str:
    """Return why a rollout is incomplete, or "". With ``require_available``, the pods must also be available.

    ``down`` is the number of pods that may be missing or outdated.
    """
    kind, status = workload["kind"], workload.get("status") or {}
    if status.get("observedGeneration", 0) < workload["metadata"].get("generation", 0):
        return "its controller has not observed the change yet"
    controller = Controller.of(workload)
    existing, updated, available = controller.reported_pods, controller.reported_updated, controller.reported_available
    desired = controller.size
    kept = min(controller.partition, desired)
    if updated < desired - kept - down:
        reason = f"{updated} of {desired - kept} pods are updated"
        if kind == "StatefulSet" and available < existing:
            reason += ", and it replaces no pod while one is not ready; once its manifest is correct, delete that pod"
        return reason
    # An old pod runs until its successor is available, and counts as available itself.
    if existing - updated > kept + down:
        return f"{existing - updated - kept} of its {existing} pods are still the old ones"
    if require_available and available < desired - down:
        return f"{available} of {desired} pods are available"
    return ""
