"""Find the controllers that have fewer ready pods than before a node's change, and say why.

A pod's status is only as new as its kubelet's last report. After a reboot, or once the container runtime is broken, it
can still say Ready. So a pod on the changed node counts only if its Node is ready and Talos lists its containers.
"""

import contextlib
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.events import last_warning
from talos_stacks.clients.kubernetes.placement import is_meant_for
from talos_stacks.clients.kubernetes.pods import (
    Pod,
    describe,
    has_negative_priority,
    is_active,
    is_serving,
    name_of,
    pods_on,
)
from talos_stacks.clients.talos.models import Container
from talos_stacks.findings import plural
from talos_stacks.health.workload.baseline import Baseline, gather_few
from talos_stacks.health.workload.counting import count_pods, is_long_running
from talos_stacks.masking import masked_line
from talos_stacks.once import Once

_MAX_MESSAGE = 200  # characters
_MAX_SEARCHED = 250  # pods


@dataclass(frozen=True)
class Shortfall:
    """A controller that is not back. ``pod`` is one of its pods that is not ready, if it has any."""

    baseline: Baseline
    waiting_for: str
    seen: str
    pod: Pod | None = None
    controller: Controller | None = None


@dataclass(frozen=True)
class ChangedNode:
    """The Node that has changed, and where its DaemonSets have to run now.

    Attributes:
        old_name: The name of the Node before the change.
        name: The name of the node or its successor. Empty if it has left without one.
        node: The Node with that name, if it is registered.
        containers: Lists the containers that run on it.
    """

    old_name: str
    name: str
    node: Node | None
    containers: Callable[[], Coroutine[Any, Any, Sequence[Container]]]


class ShortfallSearch:
    """One poll. Methods raise KubernetesError and TalosError."""

    def __init__(self, api: Client, changed: ChangedNode) -> None:
        self._api = api
        self._changed = changed
        self._controllers = Controllers(api)
        self._containers = Once(changed.containers)
        self._local_pods: list[Pod] = []

    async def find(self, baselines: Collection[Baseline]) -> list[Shortfall]:
        """Return the shortfalls, those of DaemonSets first, because other pods may need them."""
        node = self._changed.node
        names = {self._changed.old_name, node.name} if node else {self._changed.old_name}
        self._local_pods = [pod for name in names for pod in await pods_on(self._api, name)]
        ordered = sorted(baselines, key=lambda baseline: (not baseline.is_per_node, baseline.controller))
        shortfalls = filter(None, await gather_few(map(self._check, ordered)))
        # The record of an earlier run can list placeholders, and a workload can get a lower priority at any time.
        return [shortfall for shortfall in shortfalls if not (shortfall.pod and has_negative_priority(shortfall.pod))]

    async def explain(self, shortfall: Shortfall) -> str:
        """Describe a shortfall, with the reason that the scheduler, the kubelet or the controller gives."""
        pod, controller = shortfall.pod, shortfall.controller
        if pod is None:
            return f"{shortfall.seen}; {await self._explain_missing_pod(controller)}" if controller else shortfall.seen
        if doubt := is_serving(pod) and await self._doubt(pod):
            return f"{shortfall.seen}; {name_of(pod)} {doubt}"
        reason = describe(pod)
        # The kubelet gives the reason for a failed sandbox, mount or probe only in an event.
        if pod["spec"].get("nodeName") and (warning := await self._last_warning(pod)):
            reason += f" ({warning})"
        return f"{shortfall.seen}; {reason}"

    async def _check(self, baseline: Baseline) -> Shortfall | None:
        local = [pod for pod in self._local_pods if baseline.controller in controllers_of(pod)]
        if baseline.is_per_node:
            return await self._check_node(baseline, local)
        reference = baseline.controller
        controller = await self._controllers.get(reference) if baseline.has_count else Controller(reference, {})
        if controller is None:
            return None
        count = await count_pods(self._controllers, controller, baseline.selector, local, self._doubt)
        wanted = len(count.pods) if controller.wanted is None else controller.wanted
        needed = min(baseline.ready, wanted)
        if count.ready >= needed:
            return None
        culprit = min(count.unready, key=has_negative_priority, default=None)
        if culprit is None and not count.is_complete:
            culprit = await self._search_unready_pod(controller, controller.selector or baseline.selector)
        waiting_for = f"{baseline.controller} to have {plural(needed, 'ready pod')}"
        return Shortfall(baseline, waiting_for, f"it has {count.ready}", culprit, controller)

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

    async def _check_node(self, baseline: Baseline, local: Sequence[Pod]) -> Shortfall | None:
        """Check a DaemonSet or a static pod. A static pod that the config no longer has loses its mirror pod."""
        name, node = self._changed.name, self._changed.node
        pods = [pod for pod in local if node and pod["spec"]["nodeName"] == node.name]
        if not name or any([await self._counts(pod) for pod in pods]):
            return None
        if baseline.controller.kind == "Pod":
            return (
                Shortfall(baseline, f"static {baseline.controller} to be ready", "it is not", pods[0]) if pods else None
            )
        controller = await self._controllers.get(baseline.controller)
        if controller is None:
            return None
        waiting_for = f"{baseline.controller} to have a ready pod on {name}"
        if node is None:
            return Shortfall(baseline, waiting_for, f"{name} has no Node")
        if not is_meant_for((controller.spec.get("template") or {}).get("spec") or {}, node):
            return None
        culprit = max(pods, key=is_active, default=None)
        return Shortfall(
            baseline, waiting_for, "it has none" if node.ready else "the Node is not ready", culprit, controller
        )

    async def _counts(self, pod: Pod) -> bool:
        return is_serving(pod) and not await self._doubt(pod)

    async def _doubt(self, pod: Pod) -> str:
        """Return why the Ready condition of a pod is out of date, or an empty string."""
        node, name = self._changed.node, pod["spec"].get("nodeName")
        if node is None or name != node.name:
            return "is reported as ready, but its Node is gone" if name == self._changed.old_name else ""
        if not node.ready:
            return "is reported as ready, but its Node is not ready"
        for status in pod["status"].get("containerStatuses") or ():
            reported = status.get("containerID", "").rpartition("/")[2]
            if reported and not any(item.running and reported.startswith(item.id) for item in await self._containers()):
                return f"is reported as ready, but its container {status['name']} does not run"
        return ""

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
