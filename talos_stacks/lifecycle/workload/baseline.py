"""Note the controllers that have a ready pod on a Node, before that Node changes, and count their ready pods."""

import asyncio
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node
from talos_stacks.clients.kubernetes.controllers import (
    SERVER_KINDS,
    Controller,
    Controllers,
    controllers_of,
    revision_of,
)
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.clients.kubernetes.pods import (
    Pod,
    age_seconds,
    has_negative_priority,
    is_active,
    is_failing,
    is_finished,
    is_meant_for,
    is_pinned,
    is_ready,
    is_serving,
    pods_on,
)
from talos_stacks.clients.kubernetes.volumes import has_local_volume

MAX_COUNTED = 10
"""Above this number of ready pods, a controller's own count is used. It can lag, but its pods may fill the cluster."""
Doubt = Callable[[Pod], Awaitable[str]]
"""Returns why a pod's Ready condition is out of date, which only a change can have caused."""


@dataclass(frozen=True)
class PodCount:
    """How many pods of a controller are ready.

    Attributes:
        pods: The pods that were read, without those that have ended or are being deleted.
        unready: Those of them that do not count.
        is_complete: Whether all pods were read, and not only those on the changed node.
    """

    ready: int
    pods: Sequence[Pod]
    unready: Sequence[Pod]
    is_complete: bool


def is_long_running(pod: Pod) -> bool:
    """Return whether a pod has to keep running. Those of Jobs may end, and the control plane has gates of its own."""
    kinds = {(reference.group, reference.kind) for reference in controllers_of(pod)}
    if ("", "Pod") in kinds and (pod["metadata"].get("labels") or {}).get("tier") == "control-plane":
        return False
    return pod["spec"].get("restartPolicy", "Always") == "Always" or not kinds.isdisjoint(SERVER_KINDS)


async def is_counted(pod: Pod, doubt: Doubt | None) -> bool:
    """Return whether a pod counts as ready."""
    return is_serving(pod) and not (doubt and await doubt(pod))


async def count_pods(
    controllers: Controllers, controller: Controller, selector: str, local: Sequence[Pod], doubt: Doubt | None = None
) -> PodCount:
    """Count a controller's ready pods. Raises KubernetesError.

    ``selector`` finds the pods of an operator's kind, and ``local`` are the controller's pods on the changed node.
    """
    is_complete = controller.reported_ready <= MAX_COUNTED
    listed = local
    if is_complete:
        listed = [pod async for pod in controllers.pods(controller.reference, controller.selector or selector)]
    pods = [pod for pod in listed if is_long_running(pod) and is_active(pod)]
    unready = [pod for pod in pods if not await is_counted(pod, doubt)]
    ready = len(pods) - len(unready)
    if not is_complete:  # Correct the status by what is known about the pods on this node.
        wrongly_ready = sum(map(is_ready, unready))
        ready = min(controller.reported_ready - wrongly_ready, controller.reported_pods - len(unready))
    return PodCount(ready, pods, unready, is_complete)


_LONGEST_START = 600.0
"""After this many seconds, a new pod is no longer a sign of progress. It is the default progressDeadlineSeconds."""


@dataclass(frozen=True)
class RollingUpdate:
    """An update that keeps within its maxUnavailable, and in which no old pod is down except to be replaced.

    Attributes:
        ready: The pods that count. There is at least one.
        missing: The other pods.
        working_spec: The pod spec in the template of a ready pod.
        is_moving: It has old pods to replace, and its new pods are only starting.
        is_to_blame: It has shown progress, or its pod spec is new and has not worked on any node.
    """

    ready: Sequence[Pod]
    missing: Sequence[Pod]
    working_spec: Object
    is_moving: bool
    is_to_blame: bool

    def clears(self, names: Collection[str], node: Node | None) -> bool:
        """Return whether a changed Node, which has had these names, cannot be what the missing pods are stuck on."""
        if any(pod["spec"].get("nodeName") in names for pod in self.ready):
            return True
        places = {pod["spec"].get("nodeName") for pod in self.missing}
        if None in places and not (node and node.ready and is_meant_for(self.working_spec, node)):
            return False
        return places.isdisjoint(names)


async def read_update(
    controllers: Controllers, controller: Controller, doubt: Doubt | None = None
) -> RollingUpdate | None:
    """Return a controller's rolling update, if that can account for its missing pods. Raises KubernetesError.

    A status shows no progress: only a Deployment has a condition for it, which stays true for ten minutes after the
    last step. So the pods have to show it. The limits are those of pkg/controller/{deployment,statefulset,daemon} in
    1.34.3.
    """
    if controller.strategy.get("type") != "RollingUpdate" or controller.reported_updated >= controller.reported_pods:
        return None
    pods = [pod async for pod in controllers.pods(controller.reference, controller.selector) if not is_finished(pod)]
    missing = [pod for pod in pods if not await is_counted(pod, doubt)]
    ready = [pod for pod in pods if pod not in missing]
    if not ready or len(ready) < controller.size - _max_unavailable(controller):
        return None
    specs = await controllers.revisions(controller)
    newest, unready = next(reversed(specs), None), list(filter(is_active, missing))
    if newest is None or any(revision_of(pod) != newest for pod in unready):
        return None
    old = sum(revision_of(pod) != newest for pod in pods)
    is_replacing = old > controller.partition and not controller.spec.get("paused")
    longest_start = _LONGEST_START + controller.min_ready_seconds
    is_moving = is_replacing and all(not is_failing(pod) and age_seconds(pod) < longest_start for pod in unready)
    has_progress = is_moving and newest in map(revision_of, ready)
    # `kubectl rollout restart` makes a revision with a spec that works, so it does not explain a pod that fails.
    working = [specs.get(revision_of(pod), specs[newest]) for pod in ready]
    is_untried = specs[newest] not in working and (is_replacing or bool(unready))
    return RollingUpdate(ready, missing, working[0], is_moving=is_moving, is_to_blame=has_progress or is_untried)


def _max_unavailable(controller: Controller) -> int:
    """Only a DaemonSet rounds a percentage up. An update that may add no pod may always take one down."""
    limits = controller.strategy.get("rollingUpdate") or {}
    limit = limits.get("maxUnavailable", 1)
    if isinstance(limit, str):
        share = int(limit.removesuffix("%")) * controller.size / 100
        limit = math.ceil(share) if controller.reference.kind == "DaemonSet" else math.floor(share)
    return int(limit or limits.get("maxSurge", 0) in (0, "0%"))


_CONCURRENCY = 8


class Loss(Enum):
    """What a change destroys. The user has confirmed that, so the pods that depend on it need not come back."""

    NOTHING = auto()
    LOCAL_DATA = auto()
    NODE = auto()
    """The local data, and the Node's name."""


@dataclass(frozen=True)
class Baseline:
    """A controller before a change, and the number of its ready pods that have to come back.

    ``selector`` finds the pods of an operator's kind. Without ``has_count``, the controller does not say how many pods
    it wants, so only its pods show that. ``has_returned`` says that it has come back once.
    """

    controller: Reference
    ready: int = 1
    has_count: bool = True
    selector: str = ""
    has_returned: bool = False
    on_node: int = 1
    """How many of the pods were on the node."""

    @property
    def is_per_node(self) -> bool:
        """Whether it needs one pod on the node, as a DaemonSet and a static pod do."""
        return self.controller.kind in ("DaemonSet", "Pod")


async def read_baselines(
    api: Client, node: Node, excluded: Collection[str], loss: Loss, warn: Callable[[str], None] | None = None
) -> list[Baseline]:
    """Return the baselines of a Node's controllers, outside the ``excluded`` namespaces. Raises KubernetesError.

    ``warn`` gets a message for each controller that is left out because of its priority.
    """
    by_controller: dict[Reference, list[Pod]] = defaultdict(list)
    for pod in await pods_on(api, node.name):
        if is_long_running(pod) and pod["metadata"]["namespace"] not in excluded:
            for reference in controllers_of(pod)[:1]:
                by_controller[reference].append(pod)
    reader = _BaselineReader(api, node, loss)
    checked: list[list[Pod]] = []
    for reference, pods in by_controller.items():
        serving = list(filter(is_serving, pods))
        if not all(map(has_negative_priority, serving)):
            checked.append(pods)
        elif serving and warn:
            warn(f"the workload check does not wait for {reference}, because its pods have a negative priority")
    baselines = await gather_few(map(reader.read, checked))
    return [baseline for baseline in baselines if baseline]


async def gather_few[T](requests: Iterable[Awaitable[T]]) -> list[T]:
    """Return the results in order, with only a few requests in flight. After an error, no further request starts."""
    results: dict[int, T] = {}
    errors: list[Exception] = []
    numbered = enumerate(requests)

    async def work() -> None:
        while not errors and (item := next(numbered, None)):
            try:
                results[item[0]] = await item[1]
            except Exception as error:  # raised below, once the other requests have ended
                errors.append(error)

    await asyncio.gather(*(work() for _ in range(_CONCURRENCY)))
    if errors:
        raise errors[0]
    return [results[number] for number in sorted(results)]


class _BaselineReader:
    """Reads the controllers of one Node."""

    def __init__(self, api: Client, node: Node, loss: Loss) -> None:
        self._api = api
        self._node = node
        self._loss = loss
        self._controllers = Controllers(api)

    async def read(self, local: Sequence[Pod]) -> Baseline | None:
        """Return the baseline of the controller of these pods, or None if none of them has to come back."""
        pods = list(filter(is_serving, local))
        for reference in controllers_of(pods[0]):
            if Baseline(reference).is_per_node:
                return Baseline(reference)
            if controller := await self._read_controller(reference):
                break
        else:
            return None
        lost = sum([await self._is_lost(pod) for pod in pods])
        if lost == len(pods):
            return None
        selector = "" if controller.selector else _labels_naming(reference, pods[0])
        ready = (await count_pods(self._controllers, controller, selector, local)).ready
        update = await read_update(self._controllers, controller)
        if update and update.is_moving:  # Its new pods would otherwise make up for those that the change breaks.
            ready = min(controller.size, ready + sum("nodeName" in pod["spec"] for pod in update.missing))
        has_count, on_node = controller.wanted is not None, len(pods) - lost
        return Baseline(reference, max(ready - lost, on_node), has_count, selector, on_node=on_node)

    async def _read_controller(self, reference: Reference) -> Controller | None:
        """An operator's kind can be unreadable while its pods work, as when its conversion webhook is down."""
        try:
            return await self._controllers.get(reference)
        except KubernetesError:
            if reference.group == "apps":
                raise
            return Controller(reference, {})

    async def _is_lost(self, pod: Pod) -> bool:
        if self._loss is Loss.NOTHING:
            return False
        has_host_path = any("hostPath" in volume for volume in pod["spec"].get("volumes") or ())
        if is_pinned(pod["spec"]) and (has_host_path or self._loss is Loss.NODE):
            return True
        return await has_local_volume(self._api, self._node, pod)


def _labels_naming(controller: Reference, pod: Pod) -> str:
    """Operators label their pods with the name of the owner, as in cnpg.io/cluster. That avoids listing a namespace."""
    labels = pod["metadata"].get("labels") or {}
    return next((f"{key}={value}" for key, value in sorted(labels.items()) if value == controller.name), "")
