"""Pods: their state, the Nodes that they can run on, and those that probe the pod network."""

import asyncio
import math
import re
import time
from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.kubernetes.objects import Object, list_items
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
    return [pod async for pod in list_items(client, "/api/v1/pods", _PAGE_SIZE)]


async def pods_on(client: Client, node: str) -> list[Pod]:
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
    return _condition(pod, "Ready").get("status") == "True"


def is_unready(pod: Pod) -> bool:
    """Return whether a pod is reported as not ready. One without a status is neither."""
    return _condition(pod, "Ready").get("status") == "False"


def is_serving(pod: Pod) -> bool:
    return is_ready(pod) and not pod["metadata"].get("deletionTimestamp") and not is_in_crash_loop(pod)


def ready_seconds(pod: Pod) -> float:
    """Return for how long a pod has been ready. A reboot restarts its containers, and can leave its condition as is."""
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    starts = (((status.get("state") or {}).get("running") or {}).get("startedAt") for status in statuses)
    times = filter(None, (_condition(pod, "Ready").get("lastTransitionTime"), *starts))
    return min((time.time() - datetime.fromisoformat(str(since)).timestamp() for since in times), default=math.inf)


def age_seconds(pod: Pod) -> float:
    return time.time() - datetime.fromisoformat(pod["metadata"]["creationTimestamp"]).timestamp()


def is_failing(pod: Pod) -> bool:
    """Return whether a container of a pod has crashed or cannot be created, which is more than a slow start."""
    return bool(failure(pod)) or is_in_crash_loop(pod)


def is_finished(pod: Pod) -> bool:
    """Return whether all containers of a pod have ended and will not restart."""
    return (pod.get("status") or {}).get("phase") in _FINISHED_PHASES


def is_active(pod: Pod) -> bool:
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


_HOSTNAME = "kubernetes.io/hostname"
_NAME_FIELD = "metadata.name"
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_TRANSIENT_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "node.cilium.io/")
"""The prefixes of the taints that say that a Node does not work yet, and not that it is reserved for other pods."""


def is_meant_for(spec: Object, node: Node) -> bool:
    """Return whether a pod spec selects a Node, and tolerates the taints that the Node has while it is healthy.

    Source: component-helpers/scheduling/corev1/nodeaffinity and ``NodeShouldRunDaemonPod`` in Kubernetes.
    """
    if not (spec.get("nodeSelector") or {}).items() <= node.labels.items():
        return False
    if spec.get("nodeName") not in (None, "", node.name):
        return False
    if not meets_terms(node, _required_affinity(spec)):
        return False
    taints = [taint for taint in node.taints if not taint[0].startswith(_TRANSIENT_TAINTS)]
    return all(effect == "PreferNoSchedule" or tolerates(spec, key, value, effect) for key, value, effect in taints)


def meets_terms(node: Node, selector: Object) -> bool:
    """Return whether a Node meets the required node affinity of a pod or a volume. An empty one allows every Node."""
    labels, terms = {**node.labels, _NAME_FIELD: node.name}, _terms_of(selector)
    return not terms or any(term and all(_matches(item, labels) for item in term) for term in terms)


def without_labels(spec: Object, keys: Collection[str]) -> Object:
    """Return a pod spec that requires nothing of the Node labels with these keys."""
    any_node = {"key": _NAME_FIELD, "operator": "Exists"}
    terms = [
        {"matchExpressions": [any_node if item["key"] in keys else item for item in term]}
        for term in _terms_of(_required_affinity(spec))
    ]
    selector = {key: value for key, value in (spec.get("nodeSelector") or {}).items() if key not in keys}
    return {**spec, "nodeSelector": selector, "affinity": {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": terms}}}}


def tolerates(spec: Object, key: str, value: str, effect: str) -> bool:
    return any(_is_tolerated_by(item, key, value, effect) for item in spec.get("tolerations") or ())


def is_pinned(spec: Object) -> bool:
    """Return whether a pod spec names the only Node that it can run on."""

    def names_one_node(requirement: Object) -> bool:
        is_name = requirement["key"] in (_HOSTNAME, _NAME_FIELD)
        return is_name and requirement["operator"] == "In" and len(requirement["values"]) == 1

    terms = _terms_of(_required_affinity(spec))
    return _HOSTNAME in (spec.get("nodeSelector") or {}) or (len(terms) == 1 and any(map(names_one_node, terms[0])))


def _required_affinity(spec: Object) -> Object:
    return ((spec.get("affinity") or {}).get("nodeAffinity") or {}).get(_REQUIRED) or {}


def _terms_of(selector: Object) -> list[Sequence[Object]]:
    terms = selector.get("nodeSelectorTerms") or ()
    return [(*term.get("matchExpressions", ()), *term.get("matchFields", ())) for term in terms]


def _matches(requirement: Object, labels: Mapping[str, str]) -> bool:
    value, values = labels.get(requirement["key"]), requirement.get("values") or []
    match requirement["operator"]:
        case "In":
            return value in values
        case "NotIn":
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
    try:
        difference = int(value or "") - int(values[0])
    except ValueError:
        return False
    return difference > 0 if requirement["operator"] == "Gt" else difference < 0


def _is_tolerated_by(toleration: Mapping[str, Any], key: str, value: str, effect: str) -> bool:
    if toleration.get("effect") not in (None, "", effect) or toleration.get("key") not in (None, "", key):
        return False
    return toleration.get("operator") == "Exists" or toleration.get("value", "") == value


async def delete_daemon_pods_at(client: Client, node: str, address: str) -> None:
    """Delete a Node's DaemonSet pods with this IP, so that they are recreated. Raises KubernetesError.

    A pod on the host network that outlives a reboot keeps its IP in its status, where probes and Services read it.
    """
    for pod in await pods_on(client, node):
        metadata = pod["metadata"]
        is_daemon = any(owner["kind"] == "DaemonSet" for owner in metadata.get("ownerReferences") or ())
        if is_daemon and address_of(pod) == address:
            with unless_not_found():
                await client.delete(f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}")


PODS = "/api/v1/namespaces/kube-system/pods"
_PROBE_NAME = "talos-stacks-probe"
_LABEL = "app.kubernetes.io/name"
_CLOSED_PORT = 9
_CONNECT_TIMEOUT = 3.0  # seconds; the API server itself tries for 30


def is_probe(pod: Pod) -> bool:
    return (pod["metadata"].get("labels") or {}).get(_LABEL) == _PROBE_NAME


async def probes_by_node(client: Client) -> dict[str, Pod]:
    listed = (await client.get(PODS, labelSelector=f"{_LABEL}={_PROBE_NAME}"))["items"]
    return {pod["spec"]["nodeName"]: pod for pod in listed}


async def create_probe(client: Client, node: str) -> Pod:
    """Create the probe pod of a Node. It gets its address with its sandbox, so its container never has to start."""
    container = {
        "name": "probe",
        "image": "registry.k8s.io/pause:3.10",
        "imagePullPolicy": "Never",
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec = {
        "nodeName": node,
        "containers": [container],
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "securityContext": {"runAsNonRoot": True, "runAsUser": 65535, "seccompProfile": {"type": "RuntimeDefault"}},
    }
    metadata = {"name": f"{_PROBE_NAME}-{node}", "labels": {_LABEL: _PROBE_NAME}}
    return await client.post(PODS, {"metadata": metadata, "spec": spec})


async def delete_probes(client: Client) -> None:
    """Delete the probe pods, including those of an interrupted run."""
    for pod in (await probes_by_node(client)).values():
        with unless_not_found():
            await client.delete(f"{PODS}/{pod['metadata']['name']}")


def address_of(pod: Pod) -> str:
    """Return a pod's address, or "" if it has none yet."""
    return str((pod.get("status") or {}).get("podIP", ""))


def rejection(pod: Pod) -> str:
    """Return why the kubelet has not admitted a pod, such as OutOfpods, or "" if it has."""
    status = pod.get("status") or {}
    return str(status.get("reason", "it has failed")) if status.get("phase") == "Failed" else ""


async def connect_to_probe(client: Client, pod: Pod) -> str:
    """Let the API server connect to a pod. Return "" if the pod answers, and otherwise the reason.

    Nothing listens in the pod, so its answer is to refuse the connection. Raises KubernetesError if the API server has
    not tried to connect.
    """
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            await client.text(f"{PODS}/{pod['metadata']['name']}:{_CLOSED_PORT}/proxy/")
    except TimeoutError:
        return f"no answer in {_CONNECT_TIMEOUT:.0f} s"
    except KubernetesError as error:
        if error.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        return "" if f"{_CLOSED_PORT}: connect: connection refused" in error.message else error.message
    return ""
