"""Count the ready pods of a controller. One rule serves both before and after a change, so that the numbers compare."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes.controllers import SERVER_KINDS, Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.pods import Pod, is_active, is_ready, is_serving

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
