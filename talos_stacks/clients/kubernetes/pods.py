"""Describe the state of pods, as `kubectl describe` would explain it."""

import math
import re
import time
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.objects import list_items
from talos_stacks.core.secrets.masking import masked_line

Pod = Mapping[str, Any]

_STARTING = ("ContainerCreating", "PodInitializing")
_FINISHED_PHASES = frozenset({"Succeeded", "Failed"})
_PAGE_SIZE = 500
_MAX_MESSAGE = 200  # characters
_SHORT_RUN = timedelta(seconds=60)
_MARGIN = timedelta(seconds=3)
_PREEMPTION = re.compile(r"(?: no new claims to deallocate,)? preemption: .*")
"""The end of the scheduler's message, which only repeats that no Node fits."""


async def all_pods(client: Client) -> list[Pod]:
    """Return the pods of all namespaces."""
    return [pod async for pod in list_items(client, "/api/v1/pods", _PAGE_SIZE)]


async def pods_on(client: Client, node: str) -> list[Pod]:
    """Return the pods of one Node."""
    listed = (await client.get("/api/v1/pods", fieldSelector=f"spec.nodeName={node}"))["items"]
    return [pod for pod in listed if pod["spec"].get("nodeName") == node]


async def host_path_users(client: Client) -> dict[str, list[str]]:
    """Return the names of the pods that mount each path of their node."""
    users: dict[str, list[str]] = {}
    for pod in filter(is_active, await all_pods(client)):
        for volume in pod["spec"].get("volumes") or ():
            if path := (volume.get("hostPath") or {}).get("path"):
                users.setdefault(path, []).append(name_of(pod))
    return users


def failure(pod: Pod) -> str:
    """Return why a pod's container cannot run, or "" if the pod runs or only takes time to start."""
    status = pod.get("status") or {}
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        state = container.get("state") or {}
        waiting = state.get("waiting")
        if waiting and waiting.get("reason") not in _STARTING:
            return f"container {container['name']}: {_with_message(waiting)}"
        exit_code = (state.get("terminated") or {}).get("exitCode")
        if exit_code:
            return f"container {container['name']} exited with code {exit_code}"
    return ""


def is_ready(pod: Pod) -> bool:
    """Return whether a pod has the condition Ready."""
    return _condition(pod, "Ready").get("status") == "True"


def is_serving(pod: Pod) -> bool:
    """Return whether a pod is ready, and is neither being deleted nor between two crashes."""
    return is_ready(pod) and not pod["metadata"].get("deletionTimestamp") and not is_in_crash_loop(pod)


def ready_seconds(pod: Pod) -> float:
    """Return for how long a pod has been ready. A reboot restarts its containers, and can leave its condition as is."""
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    starts = (((status.get("state") or {}).get("running") or {}).get("startedAt") for status in statuses)
    times = filter(None, (_condition(pod, "Ready").get("lastTransitionTime"), *starts))
    return min((time.time() - datetime.fromisoformat(str(since)).timestamp() for since in times), default=math.inf)


def age_seconds(pod: Pod) -> float:
    """Return how long ago a pod was created."""
    return time.time() - datetime.fromisoformat(pod["metadata"]["creationTimestamp"]).timestamp()


def is_failing(pod: Pod) -> bool:
    """Return whether a container of a pod has crashed or cannot be created, which is more than a slow start."""
    return bool(failure(pod)) or is_in_crash_loop(pod)


def is_finished(pod: Pod) -> bool:
    """Return whether all containers of a pod have ended and will not restart."""
    return (pod.get("status") or {}).get("phase") in _FINISHED_PHASES


def is_active(pod: Pod) -> bool:
    """Return whether a pod is neither finished nor being deleted."""
    return not is_finished(pod) and not pod["metadata"].get("deletionTimestamp")


def is_unschedulable(pod: Pod) -> bool:
    """Return whether the scheduler has found no Node for a pod."""
    return _condition(pod, "PodScheduled").get("status") == "False"


def has_negative_priority(pod: Pod) -> bool:
    """Return whether every ordinary pod may take a pod's room. Placeholders that reserve room have such a priority."""
    return bool((pod["spec"].get("priority") or 0) < 0)


def is_in_crash_loop(pod: Pod) -> bool:
    """Return whether a container has ended soon after its last start, and has not yet run for twice as long again.

    Without a readiness probe, such a pod is ready between its crashes. A reboot ends a long run, so it does not count.
    """
    for container in (pod.get("status") or {}).get("containerStatuses") or ():
        last = (container.get("lastState") or {}).get("terminated") or {}
        running = (container.get("state") or {}).get("running") or {}
        times = (last.get("startedAt"), last.get("finishedAt"), running.get("startedAt"))
        if all(times):
            started, ended, restarted = (datetime.fromisoformat(str(time)) for time in times)
            last_run = ended - started
            if last_run < _SHORT_RUN and datetime.now(UTC) - restarted < 2 * last_run + _MARGIN:
                return True
    return False


def name_of(pod: Pod) -> str:
    """Name a pod, and its Node if it has one: ``pod default/web-0 on w1``."""
    name = f"pod {pod['metadata']['namespace']}/{pod['metadata']['name']}"
    node = (pod.get("spec") or {}).get("nodeName")
    return f"{name} on {node}" if node else name


def describe(pod: Pod) -> str:
    """Name a pod and its Node, and say how far the pod has come."""
    name = name_of(pod)
    if reason := failure(pod):
        return f"{name} fails: {reason}"
    status = pod.get("status") or {}
    if is_unschedulable(pod):
        return f"{name} is not scheduled: {_with_message(_condition(pod, 'PodScheduled'))}"
    if status.get("phase") != "Running":
        return f"{name} is {status.get('phase', 'Pending')}"
    if not is_ready(pod):
        return f"{name} is running but not ready"
    if is_in_crash_loop(pod):
        return f"{name} has just restarted after a short run"
    return f"{name} is running"


def _condition(pod: Pod, kind: str) -> Mapping[str, Any]:
    conditions = (pod.get("status") or {}).get("conditions") or ()
    return next((condition for condition in conditions if condition["type"] == kind), {})


def _with_message(state: Mapping[str, Any]) -> str:
    reason = str(state.get("reason", "unknown"))
    message = masked_line(_PREEMPTION.sub("", str(state.get("message", ""))), _MAX_MESSAGE)
    return f"{reason} ({message})" if message else reason
