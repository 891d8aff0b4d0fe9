"""Drain a Node with the Eviction API, which respects PodDisruptionBudgets."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Set
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes import probe_pods
from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.controllers import controllers_of
from talos_stacks.clients.kubernetes.last_pods import NO_GUARD, DrainGuard, LastPods
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.placement import tolerates
from talos_stacks.clients.kubernetes.pods import is_active, is_failing, is_finished, is_ready, pods_on
from talos_stacks.core import progress
from talos_stacks.findings import join_names, plural

FindWorkloads = Callable[[], Awaitable[Set[Reference]]]
_MIRROR = "kubernetes.io/config.mirror"
_CORDON_TAINT = "node.kubernetes.io/unschedulable"
_REPEAT_INTERVAL = 30.0
"""Seconds after which an unchanged progress line is repeated."""
_TERMINATING = "terminating"
_POLL_INTERVAL = 1.0  # seconds
_HINT = "free up capacity on other nodes, or relax the PodDisruptionBudget (`kubectl get pdb -A`)"
_ONLY_NODE_HINT = "no other Node can take these pods; in a cluster of one node, set `rollout.drain.timeout: 0`"
_ROOK_HINT = (
    "Rook releases one failure domain at a time, once Ceph has recovered (`spec.disruptionManagement` of the"
    " CephCluster): set `rollout.workersAtOnce: 1` unless every pool's `failureDomain` is the zone"
)
_OPERATOR_HINTS = {
    ("longhorn.io/component", "instance-manager"): (
        "Longhorn protects a node with an attached volume or a volume's last healthy replica: detach that volume, raise"
        " its `numberOfReplicas`, or change Longhorn's setting `node-drain-policy`"
    ),
    ("cnpg.io/podRole", "instance"): (
        "CloudNativePG protects a primary until it can switch over to a healthy replica on another node: raise the"
        " Cluster's `spec.instances`, or accept the downtime with `spec.enablePDB: false`"
    ),
    ("app", "rook-ceph-osd"): _ROOK_HINT,
    ("app", "rook-ceph-mon"): _ROOK_HINT,
}
"""By pod label. These operators own their budgets, and would revert an edit of one."""


@dataclass(frozen=True)
class Pod:
    """A pod to evict. ``uid`` distinguishes it from a replacement with the same name."""

    namespace: str
    name: str
    uid: str
    hint: str = field(default=_HINT, compare=False)
    """What to do if it cannot be evicted."""

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class DrainError(Exception):
    """A drain that timed out. ``held`` maps each remaining pod to the reason why it is still there."""

    def __init__(self, node: str, waited: float, held: Mapping[str, str], hint: str = _HINT) -> None:
        """``waited`` is in seconds."""
        self.held = held
        pods = "; ".join(f"{pod}: {reason}" for pod, reason in sorted(held.items()))
        super().__init__(f"{node}: drain timed out after {waited:.0f} s: {pods}; {hint}")


class _Targets:
    """The pods that one drain evicts: those of its first listing, and those that were being scheduled at the cordon.

    A later pod stays if it tolerates the cordon or replaces an evicted pod on the same Node. Its own replacement would
    land there again, and the drain would never end.
    """

    def __init__(self) -> None:
        self._pods: set[Pod] = set()
        self._workloads: set[tuple[str, str, str]] = set()
        self._is_first_listing = True

    def select(self, listed: Iterable[Mapping[str, Any]]) -> list[Pod]:
        """Return the listed pods that have to leave the Node."""
        selected = []
        for item in listed:
            metadata = item["metadata"]
            labels = (metadata.get("labels") or {}).items()
            hint = next((_OPERATOR_HINTS[label] for label in labels if label in _OPERATOR_HINTS), _HINT)
            pod = Pod(metadata["namespace"], metadata["name"], metadata.get("uid", ""), hint)
            workload = _workload(metadata)
            stays = tolerates(item["spec"], _CORDON_TAINT, "", "NoSchedule") or workload in self._workloads
            if self._is_first_listing or pod in self._pods or not stays:
                self._pods.add(pod)
                self._workloads.add(workload)
                selected.append(pod)
        self._is_first_listing = False
        return selected

    def hints(self, names: Collection[str]) -> list[str]:
        """Return the distinct hints for the pods with these names."""
        return sorted({pod.hint for pod in self._pods if str(pod) in names}) or [_HINT]


async def drain(
    client: Client,
    node: str,
    *,
    timeout: float,
    report: Callable[[str], None] = lambda _: None,
    pause: float = _POLL_INTERVAL,
    guard: DrainGuard = NO_GUARD,
    find_damaged: FindWorkloads | None = None,
) -> None:
    """Evict the pods of a cordoned Node and wait until they are gone. Times are in seconds. Raises DrainError.

    DaemonSet pods, static pods and finished pods stay, as do pods that are scheduled in spite of the cordon.
    An eviction that a budget, a webhook or a busy API server rejects is retried until the timeout.
    The last ready pod of a workload waits for a replacement, and that time does not count.
    Raises ReplacementError if that replacement fails on a Node that the ``guard`` names.
    A crashing pod, or an unready one of a damaged workload, stays if its eviction is rejected. A used-up budget
    protects it (pkg/registry/core/pod/storage/eviction.go), so the damage would block its own repair.
    """
    clock = asyncio.get_running_loop().time
    start, last_line, targets = clock(), "", _Targets()
    reported = counted_from = start
    last_pods = LastPods(client, node, timeout, report, guard)
    while True:
        remaining = await _evict_all(client, node, targets, last_pods, find_damaged)
        if last_pods.is_waiting:
            counted_from = clock()
        if not remaining:
            return
        names = join_names(sorted(remaining), limit=3)
        condition = f"{plural(len(remaining), 'pod')} to be evicted: {names}"
        obstacle = min(set(remaining.values()) - {_TERMINATING}, default="")
        line = progress.wait(node, condition, obstacle)
        if line != last_line or clock() - reported >= _REPEAT_INTERVAL:
            report(line if line != last_line else progress.still_waiting(node, condition, clock() - start, obstacle))
            last_line, reported = line, clock()
        if clock() - counted_from + pause > timeout:
            waited, hints = clock() - start, targets.hints(remaining)
            with contextlib.suppress(KubernetesError):
                if [other.name for other in await nodes(client)] == [node]:
                    hints.append(_ONLY_NODE_HINT)
            raise DrainError(node, waited, remaining, "; ".join(hints))
        await asyncio.sleep(pause)


async def has_workload_pods(client: Client, node: str) -> bool:
    """Return whether a drain would evict a pod outside kube-system. Raises KubernetesError."""
    return any(pod["metadata"]["namespace"] != "kube-system" for pod in await pods_to_evict(client, node))


async def _evict_all(
    client: Client, node: str, targets: _Targets, last_pods: LastPods, find_damaged: FindWorkloads | None
) -> dict[str, str]:
    """Request the evictions once. Return the remaining pods, each with the reason why it is still there."""
    try:
        listed = await pods_to_evict(client, node)
    except KubernetesError as error:
        return {"cannot list pods": error.message}
    pods = targets.select(listed)
    uids = {pod.uid for pod in pods}
    spared = await last_pods.spare([item for item in listed if item["metadata"].get("uid") in uids])

    async def evict(pod: Pod) -> str:
        return spared.get(pod.uid) or await _evict(client, pod)

    results = await asyncio.gather(*map(evict, pods))
    remaining = {pod.uid: reason for pod, reason in zip(pods, results, strict=True) if reason}
    rejected = {uid for uid, reason in remaining.items() if reason != _TERMINATING}
    unready = [item for item in listed if item["metadata"].get("uid") in rejected and not is_ready(item)]
    damaged: Set[Reference] = set()
    if unready and find_damaged:
        with contextlib.suppress(KubernetesError):
            damaged = await find_damaged()
    for item in unready:
        if is_failing(item) or not damaged.isdisjoint(controllers_of(item)):
            del remaining[item["metadata"]["uid"]]
    return {str(pod): remaining[pod.uid] for pod in pods if pod.uid in remaining}


def is_unmanaged(pod: Mapping[str, Any]) -> bool:
    """Return whether the eviction of a pod would end it permanently, because no controller recreates it."""
    return is_active(pod) and not controllers_of(pod) and not probe_pods.is_probe(pod)


async def pods_to_evict(client: Client, node: str) -> list[Mapping[str, Any]]:
    """Return the pods that a drain of the Node would evict. Raises KubernetesError."""
    return [pod for pod in await pods_on(client, node) if is_evictable(pod)]


def _workload(metadata: Mapping[str, Any]) -> tuple[str, str, str]:
    """Return what a pod has in common with its replacement: the controller, or without one the pod's name."""
    controllers = (owner for owner in metadata.get("ownerReferences") or () if owner.get("controller"))
    controller = next(controllers, {"kind": "Pod", "name": metadata["name"]})
    return metadata["namespace"], controller["kind"], controller["name"]


def is_evictable(pod: Mapping[str, Any]) -> bool:
    """Return whether a drain evicts the pod."""
    metadata = pod["metadata"]
    owners = metadata.get("ownerReferences") or ()
    return not (
        _MIRROR in (metadata.get("annotations") or {})
        or any(owner.get("controller") and owner["kind"] in {"DaemonSet", "Node"} for owner in owners)
        or is_finished(pod)
    )


async def request_eviction(client: Client, pod: Mapping[str, Any]) -> str:
    """Evict one pod without waiting for its end. Return why that was rejected, or ""."""
    metadata = pod["metadata"]
    result = await _evict(client, Pod(metadata["namespace"], metadata["name"], metadata.get("uid", "")))
    return "" if result == _TERMINATING else result


async def _evict(client: Client, pod: Pod) -> str:
    """Request an eviction. Return why the pod is still there, or an empty string if it is gone."""
    eviction = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": pod.namespace, "name": pod.name},
        "deleteOptions": {"preconditions": {"uid": pod.uid}} if pod.uid else {},
    }
    try:
        await client.post(f"/api/v1/namespaces/{pod.namespace}/pods/{pod.name}/eviction", eviction)
    except KubernetesError as error:
        # A conflict can mean a replaced pod, but also a concurrent write to its budget. The next listing tells which.
        return "" if error.status == HTTPStatus.NOT_FOUND else error.message
    return _TERMINATING
