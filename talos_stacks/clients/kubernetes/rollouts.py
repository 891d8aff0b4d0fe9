"""Rollout status of Deployments, DaemonSets and StatefulSets.

The rules are those of `kubectl rollout status` (pkg/polymorphichelpers/rollout_status.go), except that a StatefulSet's
pods must be available and not only ready, and that a Deployment may still finish after its progress deadline.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import pods
from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers
from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.findings import join_names

_KINDS = ("Deployment", "DaemonSet", "StatefulSet")
_CONTROL_PLANE_TAINT = ("node-role.kubernetes.io/control-plane", "", "NoSchedule")


@dataclass(frozen=True)
class Pending:
    """A rollout that is incomplete."""

    reason: str
    is_excused: bool = False
    """Only the lack of a Node that can run its pods holds it up."""
    dead_nodes: Sequence[str] = ()
    """The Nodes that stop a DaemonSet. The pod on a dead Node never terminates, so the controller does not pass it."""


def is_workload(reference: Reference) -> bool:
    """Return whether an object is of a kind that has rollouts."""
    return reference.group == "apps" and reference.kind in _KINDS


def has_rolling_update(workload: Object) -> bool:
    """Return whether changing this workload starts a rolling update of pods."""
    return not workload["spec"].get("paused") and Controller.of(workload).strategy.get("type") != "OnDelete"


async def read_pending(client: Client, workload: Object, nodes: Sequence[Node]) -> Pending | None:
    """Return why a workload's rollout is incomplete. Unavailable Nodes excuse only the pods that they can hold up."""
    reason = pending_reason(workload, down=0)
    if not reason:
        return None
    usable = [node for node in nodes if node.ready and node.is_initialized and not node.unschedulable]
    if not usable:  # as in a cluster whose CNI or cloud controller manager is installed later
        return Pending(reason, is_excused=True)
    stranded, culprit = await _examine_pods(client, workload, {node.name for node in nodes if node.ready})
    down = min(len(nodes) - len(usable), len(stranded))
    has_no_worker = all(_CONTROL_PLANE_TAINT in node.taints for node in nodes)
    if stranded and (has_no_worker or not pending_reason(workload, down=down)):
        return Pending(reason, is_excused=True)
    dead = [node.name for node in nodes if not node.is_reporting]
    if dead and workload["kind"] == "DaemonSet" and pending_reason(workload, down=down, require_available=False):
        reason += (
            f", and a pod on a dead Node counts against its maxUnavailable: repair {join_names(dead, limit=5)},"
            " or set `retire: true`, which gives up the node's local data (docs/how-to/dead-node.md)"
        )
        return Pending(reason, dead_nodes=dead)
    example = culprit or next(iter(stranded), None)
    return Pending(f"{reason}, and {pods.describe(example)}" if example else reason)


async def _examine_pods(client: Client, workload: Object, ready: set[str]) -> tuple[list[pods.Pod], pods.Pod | None]:
    """Return either a workload's pods that have no ready Node to run on, or a pod that fails for another reason."""
    controller = Controller.of(workload)
    stranded = []
    async for pod in Controllers(client).pods(controller.reference, controller.selector):
        if pods.is_finished(pod):
            continue
        node = pod["spec"].get("nodeName")
        if pods.is_unschedulable(pod) or (node and node not in ready):
            stranded.append(pod)
        elif not pods.is_serving(pod):
            return [], pod
    return stranded, None


def pending_reason(workload: Object, *, down: int, require_available: bool = True) -> str:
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
