"""Note the controllers that have a ready pod on a Node, before that Node changes."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import TypeVar

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.placement import is_pinned
from talos_stacks.clients.kubernetes.pods import Pod, has_negative_priority, is_serving, pods_on
from talos_stacks.clients.kubernetes.volumes import has_local_volume
from talos_stacks.lifecycle.health.workload.counting import count_pods, is_long_running
from talos_stacks.lifecycle.health.workload.rolling_update import read_update

T = TypeVar("T")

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


async def gather_few(requests: Iterable[Awaitable[T]]) -> list[T]:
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
