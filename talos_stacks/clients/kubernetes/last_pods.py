"""Delay the eviction of a workload's last ready pod until one of its replacements is ready.

Kubernetes does not move pods back after a drain, so the replicas of a workload gather on one Node. A new kubeadm
cluster has both CoreDNS pods on one Node from the start. Without a PodDisruptionBudget, a drain would evict them all at
once.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes.client import Client, KubernetesError
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.events import last_warning
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.pods import Pod, describe, is_active, is_failing, is_serving, is_unschedulable
from talos_stacks.core import progress

_LONGEST_DELAY = 120.0  # seconds


class ReplacementError(Exception):
    """A drain has stopped, because the replacement of a pod fails on a Node that the rollout has changed."""


@dataclass(frozen=True)
class DrainGuard:
    """The workloads that have to come back after this drain, and the Nodes that have changed before it."""

    workloads: Collection[Reference] = ()
    changed_nodes: Collection[str] = ()


NO_GUARD = DrainGuard()


@dataclass
class _Spared:
    """The pod of a workload that is evicted last."""

    uid: str
    replicas: int
    """How many ready pods the workload had on the Node before the drain."""
    controller: Controller | None = None
    deadline: float | None = None
    """Set once the other pods have been evicted."""


class LastPods:
    """The pods that one drain spares for now. It stops only for a replacement that fails on a changed Node."""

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
        if self._spared is None:
            # The highest ordinal stays, because a StatefulSet may start its pods only in order.
            self._spared = {
                reference: _Spared(max(own, key=_ordinal)["metadata"]["uid"], len(own))
                for reference, own in ready.items()
                if len(own) > 1
            }
        for reference, spared in list(self._spared.items()):
            uids = [pod["metadata"]["uid"] for pod in ready.get(reference, ())]
            if uids == [spared.uid] and spared.deadline is None:
                spared.deadline = self._clock() + self._longest_delay
            if spared.uid not in uids or not await self._is_needed(reference, spared, uids):
                del self._spared[reference]
        return {
            spared.uid: f"it stays until {reference} has another ready pod"
            for reference, spared in self._spared.items()
        }

    async def _is_needed(self, reference: Reference, spared: _Spared, leaving: Sequence[str]) -> bool:
        try:
            if spared.controller is None:  # Its count saves listing the pods of a large workload.
                controller = await self._controllers.get(reference)
                if controller is None or controller.reported_ready > spared.replicas:
                    return False
                spared.controller = controller
            listed = [pod async for pod in self._controllers.pods(reference, spared.controller.selector)]
        except KubernetesError as error:
            return self._can_wait(reference, spared, f"its other pods cannot be read: {error.message}")
        others = [pod for pod in listed if is_active(pod) and pod["metadata"]["uid"] not in leaving]
        if any(map(is_serving, others)):
            return False
        if spared.deadline is not None and self._clock() >= spared.deadline and reference in self._guard.workloads:
            await self._reject_failure(reference, others)
        reason = describe(others[0]) if others else "it has no other pod"
        return self._can_wait(
            reference, spared, reason, is_hopeless=bool(others) and all(map(is_unschedulable, others))
        )

    async def _reject_failure(self, reference: Reference, replacements: Sequence[Pod]) -> None:
        """A pod that is only slow, or waits for the volume of the spared pod, is no evidence against its Node."""
        for pod in replacements:
            if pod["spec"].get("nodeName") in self._guard.changed_nodes and await self._cannot_run(pod):
                raise ReplacementError(
                    f"{self._node}: the drain has stopped before the last ready pod of {reference}, because its"
                    f" replacement does not run on a node that has just changed: {describe(pod)}"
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
        if spared.deadline is None or (self._clock() < spared.deadline and not is_hopeless):
            return True
        self._report(progress.warning(self._node, f"no longer sparing the last ready pod of {reference}: {reason}"))
        return False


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
