"""Drain a Node with the Eviction API."""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, override

from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.objects import Reference, last_warning
from talos_stacks.clients.kubernetes.placement import CORDON_TAINT, Placement, PlacementChange
from talos_stacks.clients.kubernetes.pods import (
    Pod,
    describe,
    is_active,
    is_failing,
    is_finished,
    is_probe,
    is_ready,
    is_serving,
    is_unready,
    is_unschedulable,
    pods_on,
    tolerates,
)
from talos_stacks.core import progress
from talos_stacks.findings import join_names, plural

_LONGEST_DELAY = 120.0  # seconds


class ReplacementError(Exception):
    """A drain has stopped, because the replacement of a workload's last ready pod cannot run."""


class NoNodeError(ReplacementError):
    """A drain has stopped, because no Node takes the replacement of a pod."""


@dataclass(frozen=True)
class DrainGuard:
    """What a drain has to know to stop before a workload's last ready pod.

    Attributes:
        workloads: The workloads that have to come back after this drain, each with its number of ready pods.
        changed_nodes: The Nodes that have changed before this one.
        change: The change of this Node. It is None for a repair, which does not wait for room on other Nodes.
    """

    workloads: Mapping[Reference, int] = frozendict()
    changed_nodes: Collection[str] = ()
    change: PlacementChange | None = None


NO_GUARD = DrainGuard()


@dataclass
class _Spared:
    """The pod of a workload that is evicted last."""

    pod: Pod
    replicas: int
    """How many ready pods the workload had on the Node before the drain."""
    controller: Controller | None = None
    deadline: float | None = None
    """Set once the other pods have been evicted."""
    is_stranded: bool = False
    """Its replacement had no Node at the last look, although it is not bound to this one."""

    @property
    def uid(self) -> str:
        return str(self.pod["metadata"]["uid"])


class LastPods:
    """The pods that a drain spares for now. It stops for a replacement that has no Node, or fails on a changed one.

    Kubernetes does not move pods back after a drain, so the replicas of a workload gather on one Node. A new kubeadm
    cluster has both CoreDNS pods on one Node from the start. Without a PodDisruptionBudget, a drain would evict them
    all at once.
    """

    def __init__(
        self, client: Client, node: str, timeout: float, report: Callable[[str], None], guard: DrainGuard
    ) -> None:
        self._client = client
        self._guard = guard
        self._controllers = Controllers(client)
        self._node = node
        self._longest_delay = min(timeout, _LONGEST_DELAY)
        self._report = report
        self._clock = asyncio.get_running_loop().time
        self._spared: dict[Reference, _Spared] | None = None

    @property
    def is_waiting(self) -> bool:
        """Whether a pod stays only for the sake of a replacement."""
        return any(self._clock() < (spared.deadline or 0) for spared in (self._spared or {}).values())

    async def spare(self, pods: Sequence[Pod]) -> dict[str, str]:
        """Of the pods to evict, return the UIDs of those that stay in this round, each with the reason.

        Raises ReplacementError.
        """
        ready = _ready_replicas(pods)
        change = self._guard.change
        placement = Placement(self._client, self._node, change) if change else None
        if self._spared is None:
            # The highest ordinal stays, because a StatefulSet may start its pods only in order.
            self._spared = {
                reference: _Spared(max(own, key=_ordinal), len(own))
                for reference, own in ready.items()
                if len(own) > 1 or (placement and reference in self._guard.workloads)
            }
        for reference, spared in list(self._spared.items()):
            uids = [pod["metadata"]["uid"] for pod in ready.get(reference, ())]
            if uids == [spared.uid] and spared.deadline is None:
                spared.deadline = self._clock() + self._longest_delay
            if spared.uid not in uids or not await self._is_needed(reference, spared, uids, placement):
                del self._spared[reference]
        return {
            spared.uid: f"it stays until {reference} has another ready pod"
            for reference, spared in self._spared.items()
        }

    async def _is_needed(
        self, reference: Reference, spared: _Spared, leaving: Sequence[str], placement: Placement | None
    ) -> bool:
        try:
            others = await self._find_other_pods(reference, spared, leaving, placement)
            if others is None:
                return False
            is_guarded = reference in self._guard.workloads
            spared.is_stranded = bool(
                is_guarded and placement and await self._is_stranded(reference, spared, others, placement)
            )
        except KubernetesError as error:
            reason = f"its other pods cannot be read: {error.message}"
            return spared.is_stranded or self._can_wait(reference, spared, reason)
        is_late = self._is_late(spared)
        if spared.is_stranded and is_late:
            reason = next(map(describe, filter(is_unschedulable, others)), "no other Node accepts that pod")
            raise NoNodeError(f"{self._describe_stop(reference)} cannot be scheduled: {reason}")
        if spared.is_stranded or spared.replicas == 1:  # A single pod gets its replacement only once it is evicted.
            return spared.is_stranded
        if is_late and is_guarded:
            await self._reject_failure(reference, others)
        reason = describe(others[0]) if others else "it has no other pod"
        return self._can_wait(reference, spared, reason, is_hopeless=_are_unschedulable(others))

    async def _find_other_pods(
        self, reference: Reference, spared: _Spared, leaving: Sequence[str], placement: Placement | None
    ) -> Sequence[Pod] | None:
        """Return the workload's pods that are not leaving, or None if it can do without the spared one."""
        is_only_replica = spared.replicas == self._guard.workloads.get(reference) == 1
        if is_only_replica and placement and await placement.has_node_for(spared.pod):
            return None  # This saves two requests for each of the many small workloads.
        if spared.controller is None:  # Its count saves listing the pods of a large workload.
            controller = await self._controllers.get(reference)
            if controller is None or controller.reported_ready > spared.replicas:
                return None
            spared.controller = controller
        listed = [pod async for pod in self._controllers.pods(reference, spared.controller.selector)]
        others = [pod for pod in listed if is_active(pod) and pod["metadata"]["uid"] not in leaving]
        return None if any(map(is_serving, others)) else others

    async def _is_stranded(
        self, reference: Reference, spared: _Spared, others: Sequence[Pod], placement: Placement
    ) -> bool:
        """The scheduler has judged the other pods if they replace ready ones. Otherwise the Nodes have to tell."""
        has_replacements = spared.replicas > 1 or self._guard.workloads[reference] > 1
        if has_replacements and others:
            has_no_node = _are_unschedulable(others)
        else:  # A replacement that can still appear before the deadline is left to the scheduler.
            is_due = spared.replicas == 1 or self._is_late(spared)
            has_no_node = is_due and not await placement.has_node_for(spared.pod)
        template = (spared.controller.spec.get("template") or {}) if spared.controller else {}
        names_node = bool((template.get("spec") or {}).get("nodeName"))
        return has_no_node and not names_node and not await placement.is_bound(spared.pod)

    def _is_late(self, spared: _Spared) -> bool:
        return spared.deadline is not None and self._clock() >= spared.deadline

    def _describe_stop(self, reference: Reference) -> str:
        return f"{self._node}: the drain has stopped before the last ready pod of {reference}, because its replacement"

    async def _reject_failure(self, reference: Reference, replacements: Sequence[Pod]) -> None:
        """A pod that is only slow, or waits for the volume of the spared pod, is no evidence against its Node."""
        for pod in replacements:
            if pod["spec"].get("nodeName") in self._guard.changed_nodes and await self._cannot_run(pod):
                raise ReplacementError(
                    f"{self._describe_stop(reference)} does not run on a node that has just changed: {describe(pod)}"
                )

    async def _cannot_run(self, pod: Pod) -> bool:
        if is_failing(pod):
            return True
        try:
            is_pending = pod["status"].get("phase") == "Pending"
            return is_pending and (await last_warning(self._client, pod)).startswith("FailedCreatePodSandBox")
        except KubernetesError:
            return True  # The check has not passed, and the pod is not ready after all this time.

    def _can_wait(self, reference: Reference, spared: _Spared, reason: str, *, is_hopeless: bool = False) -> bool:
        if spared.deadline is None or not (self._is_late(spared) or is_hopeless):
            return True
        self._report(progress.warning(self._node, f"no longer sparing the last ready pod of {reference}: {reason}"))
        return False


def _are_unschedulable(pods: Sequence[Pod]) -> bool:
    return bool(pods) and all(map(is_unschedulable, pods))


def _ready_replicas(pods: Sequence[Pod]) -> dict[Reference, list[Pod]]:
    replicas: dict[Reference, list[Pod]] = defaultdict(list)
    for pod in filter(is_serving, pods):
        for reference in controllers_of(pod)[:1]:
            if reference.group == "apps":
                replicas[reference].append(pod)
    return replicas


def _ordinal(pod: Pod) -> tuple[int, str]:
    name = pod["metadata"]["name"]
    return len(name), name


_MIRROR = "kubernetes.io/config.mirror"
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
class EvictedPod:
    """A pod to evict. ``uid`` distinguishes it from a replacement with the same name."""

    namespace: str
    name: str
    uid: str
    hint: str = field(default=_HINT, compare=False)
    """What to do if it cannot be evicted."""

    @override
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
        self._pods: set[EvictedPod] = set()
        self._workloads: set[tuple[str, str, str]] = set()
        self._is_first_listing = True
        self._seen_ready: set[str] = set()  # by UID

    def select(self, listed: Iterable[Mapping[str, Any]]) -> list[EvictedPod]:
        """Return the listed pods that have to leave the Node."""
        selected = []
        for item in listed:
            metadata = item["metadata"]
            labels = (metadata.get("labels") or {}).items()
            hint = next((_OPERATOR_HINTS[label] for label in labels if label in _OPERATOR_HINTS), _HINT)
            pod = EvictedPod(metadata["namespace"], metadata["name"], metadata.get("uid", ""), hint)
            if not is_unready(item):
                self._seen_ready.add(pod.uid)
            workload = _workload(metadata)
            stays = tolerates(item["spec"], CORDON_TAINT, "", "NoSchedule") or workload in self._workloads
            if self._is_first_listing or pod in self._pods or not stays:
                self._pods.add(pod)
                self._workloads.add(workload)
                selected.append(pod)
        self._is_first_listing = False
        return selected

    def is_broken(self, pod: Pod) -> bool:
        """Return whether a listed pod is down for a reason that is older than the drain, or that no wait ends."""
        return pod["metadata"].get("uid", "") not in self._seen_ready or (not is_ready(pod) and is_failing(pod))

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
) -> None:
    """Evict the pods of a cordoned Node and wait until they are gone. Times are in seconds. Raises DrainError.

    DaemonSet pods, static pods and finished pods stay, as do pods that are scheduled in spite of the cordon.
    An eviction that a budget, a webhook or a busy API server rejects is retried until the timeout.
    The last ready pod of a workload waits for a replacement, and that time does not count.
    Raises ReplacementError if that replacement has no Node, or fails on a Node that the ``guard`` names.
    A pod that crashes, or has not been ready since the drain began, stays if its eviction is rejected. A used-up budget
    protects it (pkg/registry/core/pod/storage/eviction.go), so a broken application would block its own repair.
    """
    clock = asyncio.get_running_loop().time
    start, last_line, targets = clock(), "", _Targets()
    reported = counted_from = start
    last_pods = LastPods(client, node, timeout, report, guard)
    while True:
        remaining = await _evict_all(client, node, targets, last_pods)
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


async def _evict_all(client: Client, node: str, targets: _Targets, last_pods: LastPods) -> dict[str, str]:
    """Request the evictions once. Return the remaining pods, each with the reason why it is still there."""
    try:
        listed = await pods_to_evict(client, node)
    except KubernetesError as error:
        return {"cannot list pods": error.message}
    pods = targets.select(listed)
    uids = {pod.uid for pod in pods}
    spared = await last_pods.spare([item for item in listed if item["metadata"].get("uid") in uids])

    async def evict(pod: EvictedPod) -> str:
        return spared.get(pod.uid) or await _evict(client, pod)

    results = await asyncio.gather(*map(evict, pods))
    remaining = {pod.uid: reason for pod, reason in zip(pods, results, strict=True) if reason}
    rejected = {uid for uid, reason in remaining.items() if reason != _TERMINATING}
    for item in listed:
        if item["metadata"].get("uid") in rejected and targets.is_broken(item):
            del remaining[item["metadata"]["uid"]]
    return {str(pod): remaining[pod.uid] for pod in pods if pod.uid in remaining}


def is_unmanaged(pod: Mapping[str, Any]) -> bool:
    """Return whether the eviction of a pod would end it permanently, because no controller recreates it."""
    return is_active(pod) and not controllers_of(pod) and not is_probe(pod)


async def pods_to_evict(client: Client, node: str) -> list[Mapping[str, Any]]:
    """Return the pods that a drain of the Node would evict. Raises KubernetesError."""
    return [pod for pod in await pods_on(client, node) if is_evictable(pod)]


def _workload(metadata: Mapping[str, Any]) -> tuple[str, str, str]:
    """Return what a pod has in common with its replacement: the controller, or without one the pod's name."""
    controllers = (owner for owner in metadata.get("ownerReferences") or () if owner.get("controller"))
    controller = next(controllers, {"kind": "EvictedPod", "name": metadata["name"]})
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
    result = await _evict(client, EvictedPod(metadata["namespace"], metadata["name"], metadata.get("uid", "")))
    return "" if result == _TERMINATING else result


async def _evict(client: Client, pod: EvictedPod) -> str:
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
