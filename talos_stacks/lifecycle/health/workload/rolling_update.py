"""Tell the pods that a team's rolling update has taken down from those that a node's change has broken.

A status shows no progress: only a Deployment has a condition for it, which stays true for ten minutes after the last
step. So the pods have to show it. The limits are those of pkg/controller/{deployment,statefulset,daemon} in 1.34.3.
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, revision_of
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.placement import is_meant_for
from talos_stacks.clients.kubernetes.pods import Pod, age_seconds, is_active, is_failing, is_finished
from talos_stacks.lifecycle.health.workload.counting import Doubt, is_counted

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
    """Return a controller's rolling update, if that can account for its missing pods. Raises KubernetesError."""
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
