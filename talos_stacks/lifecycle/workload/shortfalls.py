"""Find the controllers that have fewer ready pods than before a node's change, or have lost some again, and why.

A pod's status is only as new as its kubelet's last report. After a reboot, or once the container runtime is broken, it
can still say Ready. So a pod on the changed node counts only if its Node is ready and Talos lists its containers.
"""

import contextlib
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Coroutine, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.kubernetes.client import unless_not_found
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.objects import Reference, last_warning
from talos_stacks.clients.kubernetes.pods import (
    Pod,
    describe,
    has_negative_priority,
    is_active,
    is_failing,
    is_meant_for,
    is_serving,
    name_of,
    pods_on,
    ready_seconds,
)
from talos_stacks.clients.talos.models import Container
from talos_stacks.core.concurrency import Once
from talos_stacks.core.secrets.masking import masked_line
from talos_stacks.findings import plural
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.workload.baseline import (
    Baseline,
    count_pods,
    gather_few,
    is_counted,
    is_long_running,
    read_update,
)
from talos_stacks.lifecycle.workload.record import RecoveryRecord

_MAX_MESSAGE = 200  # characters
_MAX_SEARCHED = 250  # pods


@dataclass(frozen=True)
class Shortfall:
    """A controller that is not back. It has ``ready`` pods, and ``unready`` are the known ones that do not count."""

    baseline: Baseline
    waiting_for: str
    seen: str
    unready: Sequence[Pod] = ()
    controller: Controller | None = None
    ready: int = 0

    @property
    def pod(self) -> Pod | None:
        """The pod that explains the shortfall best, if there is any."""
        return max(
            self.unready,
            key=lambda pod: (not has_negative_priority(pod), is_active(pod), is_failing(pod)),
            default=None,
        )

    @property
    def nodes(self) -> frozenset[str]:
        """The Node of each pod that does not count, or an empty name if it has none."""
        return frozenset(pod["spec"].get("nodeName") or "" for pod in self.unready)

    @property
    def failing_on(self) -> frozenset[str]:
        """The Nodes on which a pod fails, and is not just starting."""
        return frozenset(pod["spec"].get("nodeName") or "" for pod in self.unready if is_failing(pod))

    @property
    def min_ready_seconds(self) -> int:
        """How long a pod has to be ready before it counts."""
        return self.controller.min_ready_seconds if self.controller else 0


@dataclass(frozen=True)
class ChangedNode:
    """The Node that has changed, and where its DaemonSets have to run now.

    Attributes:
        old_name: The name of the Node before the change.
        name: The name of the node or its successor. Empty if it has left without one.
        node: The Node with that name, if it is registered.
        containers: Lists the containers that run on it. Without it, only Kubernetes is asked.
        is_unverified: No gate has seen its kubelet work since its last change.
        failed_on: The changed Nodes, if the workloads were seen to fail. Their pods there must then stop crashing.
        is_removal: The change deletes the Node with the old name.
    """

    old_name: str
    name: str
    node: Node | None
    containers: Callable[[], Coroutine[Any, Any, Sequence[Container]]] | None = None
    is_unverified: bool = False
    failed_on: Collection[str] = ()
    is_removal: bool = False

    @classmethod
    def of(cls, record: RecoveryRecord, node: Node | None) -> ChangedNode:
        """Return what Kubernetes alone tells about the node of a record."""
        return cls(
            old_name=record.node_name,
            name=record.machine.name if record.machine else "",
            node=node,
            is_unverified=bool(node and UNVERIFIED in node.annotations),
            failed_on={step.node_name for step in record.steps if record.has_failed and record.machine},
            is_removal=record.deletes_node,
        )


NO_NODE = ChangedNode("", "", None)
"""For a search that takes the status of every pod as it is."""


class ShortfallSearch:
    """One poll. Methods raise KubernetesError and TalosError.

    ``returned`` has the baselines that are met. None is lowered, because a workload can be scaled up again.
    """

    def __init__(self, api: Client, changed: ChangedNode) -> None:
        self._api = api
        self._changed = changed
        self._controllers = Controllers(api)
        self._containers = Once(changed.containers) if changed.containers else None
        self._names = {changed.old_name, changed.node.name if changed.node else ""} - {""}
        self._local_pods: list[Pod] = []
        self.returned: list[Baseline] = []

    async def find(self, baselines: Collection[Baseline]) -> list[Shortfall]:
        """Return the shortfalls, those of DaemonSets first, because other pods may need them."""
        self._local_pods = [pod for name in self._names for pod in await pods_on(self._api, name)]
        ordered = sorted(baselines, key=lambda baseline: (not baseline.is_per_node, baseline.controller))
        shortfalls = filter(None, await gather_few(map(self._check, ordered)))
        # The record of an earlier run can list placeholders, and a workload can get a lower priority at any time.
        return [shortfall for shortfall in shortfalls if not (shortfall.pod and has_negative_priority(shortfall.pod))]

    async def explain(self, shortfall: Shortfall) -> str:
        """Describe a shortfall, with the reason that the scheduler, the kubelet or the controller gives."""
        pod, controller = shortfall.pod, shortfall.controller
        if pod is None:
            return f"{shortfall.seen}; {await self._explain_missing_pod(controller)}" if controller else shortfall.seen
        if doubt := is_serving(pod) and await self._doubt(controller, pod):
            return f"{shortfall.seen}; {name_of(pod)} {doubt}"
        reason = describe(pod)
        # The kubelet gives the reason for a failed sandbox, mount or probe only in an event.
        if pod["spec"].get("nodeName") and (warning := await self._last_warning(pod)):
            reason += f" ({warning})"
        return f"{shortfall.seen}; {reason}"

    async def _check(self, baseline: Baseline) -> Shortfall | None:
        local = [pod for pod in self._local_pods if baseline.controller in controllers_of(pod)]
        controller = await self._read_controller(baseline)
        if controller is None:
            return None  # Its owners have deleted it.
        if baseline.is_per_node:
            return await self._check_node(baseline, controller, local)
        counted = controller if baseline.has_count else Controller(baseline.controller, {})
        count = await count_pods(self._controllers, counted, baseline.selector, local, partial(self._doubt, counted))
        ready, unready = count.ready, count.unready
        if counted.min_ready_seconds and not count.is_complete:
            ready = min(ready, counted.reported_available)
        needed = min(baseline.ready, len(count.pods)) if counted.wanted is None else counted.needed(baseline.ready)
        failed_on = self._changed.failed_on
        crashing = sum(is_failing(pod) and pod["spec"].get("nodeName") in failed_on for pod in unready)
        needed = max(needed, ready + crashing)
        if ready >= needed or await self._is_short_by_update(baseline, counted):
            self.returned.append(replace(baseline, has_returned=True))
            return None
        if not unready and not count.is_complete:
            culprit = await self._search_unready_pod(counted, counted.selector or baseline.selector)
            unready = [culprit] if culprit else []
        waiting_for = f"{baseline.controller} to have {plural(needed, 'ready pod')}"
        return Shortfall(baseline, waiting_for, f"it has {ready}", unready, counted, ready)

    async def _is_short_by_update(self, baseline: Baseline, controller: Controller) -> bool:
        """Until a workload has come back, a new pod that is stuck may be the first to meet the changed node."""
        update = await read_update(self._controllers, controller, partial(self._doubt, controller))
        if update is None or not update.is_to_blame:
            return False
        return baseline.has_returned or update.clears(self._names, self._changed.node)

    async def _read_controller(self, baseline: Baseline) -> Controller | None:
        """A static pod has no controller. One that states no count is judged by its pods, even if it is unreadable."""
        reference = baseline.controller
        if baseline.has_count and reference.kind != "Pod":
            return await self._controllers.get(reference)
        with contextlib.suppress(KubernetesError):
            if reference.kind != "Pod" and (controller := await self._controllers.get(reference)):
                return controller
        return Controller(reference, {})

    async def _search_unready_pod(self, controller: Controller, selector: str) -> Pod | None:
        """Search a large workload. The API server can select pending pods, but not running ones that are not ready."""
        for phase in ("Pending", "Running"):
            searched = 0
            async for pod in self._controllers.pods(
                controller.reference, selector, fieldSelector=f"status.phase={phase}"
            ):
                if is_long_running(pod) and is_active(pod) and not is_serving(pod):
                    return pod
                searched += 1
                if searched == _MAX_SEARCHED:
                    break
        return None

    async def _check_node(self, baseline: Baseline, controller: Controller, local: Sequence[Pod]) -> Shortfall | None:
        """Check a DaemonSet or a static pod. A static pod that the config no longer has loses its mirror pod."""
        name, node = self._changed.name, self._changed.node
        if not name:
            return None
        pods = [pod for pod in local if node and pod["spec"]["nodeName"] == node.name]
        has_pod = any([await is_counted(pod, partial(self._doubt, controller)) for pod in pods])
        if has_pod or (baseline.has_returned and await self._is_short_by_update(baseline, controller)):
            self.returned.append(replace(baseline, selector=controller.selector, has_returned=True))
            return None
        if baseline.controller.kind == "Pod":
            return Shortfall(baseline, f"static {baseline.controller} to be ready", "it is not", pods) if pods else None
        waiting_for = f"{baseline.controller} to have a ready pod on {name}"
        if node is None:
            return Shortfall(baseline, waiting_for, f"{name} has no Node")
        if not is_meant_for((controller.spec.get("template") or {}).get("spec") or {}, node):
            return None
        seen = "it has none" if node.ready else "the Node is not ready"
        return Shortfall(baseline, waiting_for, seen, pods, controller)

    async def _doubt(self, controller: Controller | None, pod: Pod) -> str:
        """Return why a pod does not count in spite of its Ready condition, or an empty string."""
        if controller and controller.min_ready_seconds and ready_seconds(pod) < controller.min_ready_seconds:
            return f"has not yet been ready for its minReadySeconds of {controller.min_ready_seconds}"
        node, name = self._changed.node, pod["spec"].get("nodeName")
        if node is None or name != node.name:
            is_gone = name == self._changed.old_name and not await self._is_removal_undone()
            return "is reported as ready, but its Node is gone" if is_gone else ""
        if self._changed.is_unverified:
            return "is reported as ready, but its kubelet has not been seen to work since the node's last change"
        if not node.ready:
            return "is reported as ready, but its Node is not ready"
        if self._containers is None:
            return ""
        for status in pod["status"].get("containerStatuses") or ():
            reported = status.get("containerID", "").rpartition("/")[2]
            if reported and not any(item.running and reported.startswith(item.id) for item in await self._containers()):
                return f"is reported as ready, but its container {status['name']} does not run"
        return ""

    async def _is_removal_undone(self) -> bool:
        """A removal cordons its Node first, and uncordons it only if it stops before the machine goes down."""
        if self._changed.is_removal:
            with unless_not_found():
                node = await nodes.read(self._api, self._changed.old_name)
                return node.ready and not node.unschedulable
        return False

    async def _explain_missing_pod(self, controller: Controller) -> str:
        for condition in (controller.found.get("status") or {}).get("conditions") or ():
            if (condition.get("type"), condition.get("status")) == ("ReplicaFailure", "True"):
                return masked_line(str(condition.get("message")), _MAX_MESSAGE)
        reference = controller.reference
        kind = str(controller.found.get("kind", reference.kind)).lower()
        command = f"kubectl -n {reference.namespace} describe {kind} {reference.name}"
        return await self._last_warning(controller.found) or f"no pod says why, so see `{command}`"

    async def _last_warning(self, obj: Pod) -> str:
        with contextlib.suppress(KubernetesError):
            return masked_line(await last_warning(self._api, obj), _MAX_MESSAGE)
        return ""


class ReadyPods:
    """How many ready pods some workloads have now.

    A rollout can collect thousands of workloads, so it does not read them one by one. It lists each built-in kind, and
    the pods of each DaemonSet and each operator. Only the workloads for which those lists show too few pods get a
    closer look.
    """

    def __init__(self) -> None:
        self._counts: Counter[Reference] = Counter()
        self._nodes: dict[Reference, set[str]] = defaultdict(set)

    @classmethod
    async def read(cls, api: Client, baselines: Collection[Baseline]) -> ReadyPods:
        """Count the pods of these workloads. Raises KubernetesError."""
        ready, controllers = cls(), Controllers(api)
        for kind in sorted({item.controller.kind for item in baselines if _reports_count(item)}):
            async for controller in controllers.of_kind(kind):
                ready._counts[controller.reference] = controller.reported_ready
        for (namespace, selector), references in _group_by_query(baselines).items():
            async for pod in controllers.select_pods(namespace, selector):
                if is_serving(pod) and is_long_running(pod):
                    for reference in references.intersection(controllers_of(pod)):
                        ready._counts[reference] += 1
                        ready._nodes[reference].add(pod["spec"]["nodeName"])
        return ready

    def meets(self, baseline: Baseline, node_name: str) -> bool:
        """Return whether a workload has enough pods. ``node_name`` is where a DaemonSet or a static pod needs one."""
        if baseline.is_per_node:
            return node_name in self._nodes[baseline.controller]
        return self._counts[baseline.controller] >= baseline.ready


def _reports_count(baseline: Baseline) -> bool:
    return baseline.controller.group == "apps" and not baseline.is_per_node


def _group_by_query(baselines: Iterable[Baseline]) -> dict[tuple[str, str], set[Reference]]:
    """Return the other workloads by the namespace and the label selector that find their pods."""
    queries: dict[tuple[str, str], set[Reference]] = defaultdict(set)
    for baseline in baselines:
        reference = baseline.controller
        if baseline.selector and not baseline.is_per_node:  # The label's key finds all pods of that operator.
            queries["", baseline.selector.partition("=")[0]].add(reference)
        elif not _reports_count(baseline):
            queries[reference.namespace, baseline.selector].add(reference)
    return queries
