"""Prove that a control plane's static pods run with the machine's current configuration.

The kubelet polls Talos for static pods every 20 s, so after an apply the old pods stay ready for a while. A pod is
current when its mirror pod has the versions that Talos wants and is ready, and the container that the mirror pod names
runs on the machine. The last check is needed because versions start again at 1 with every boot, and a mirror pod
outlives its container.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from google.protobuf.json_format import MessageToDict

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import CredentialsError
from talos_stacks.clients.talos.gen.kubernetes_pb2 import StaticPodStatusSpec
from talos_stacks.clients.talos.models import Container
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import crashes, etcd_alarms, kubelet
from talos_stacks.lifecycle.health.desired_pods import DesiredPod, desired_pods, versions_of
from talos_stacks.lifecycle.health.pulling import FailedPull
from talos_stacks.lifecycle.health.unmet import Unmet

_NAMESPACE = "kube-system"
_PODS = f"/api/v1/namespaces/{_NAMESPACE}/pods"
_PULL_FAILURES = ("ErrImagePull", "ImagePullBackOff")
Json = Mapping[str, Any]


async def unmet(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Return the first static pod that is not current and ready. Raises TalosError."""
    client = await client_pool.client(machine)
    pods = await desired_pods(client)
    if isinstance(pods, Unmet):
        return pods
    containers = await client.containers()
    running: dict[str, Container] = {}
    for pod in pods:
        own = [container for container in containers if container.is_of(f"{_NAMESPACE}/{pod.name}", pod.name)]
        if container := next((candidate for candidate in own if candidate.running), None):
            running[pod.name] = container
        else:
            return await _not_running(client, pod, own)
    node = running[pods[0].name].pod.removeprefix(f"{_NAMESPACE}/{pods[0].name}-")
    listed = await _list_mirror_pods(client_pool, machine, node)
    if isinstance(listed, str):
        return _pod_unmet(client, pods[0], f"does not serve: {listed}")
    mirrors = {f"{_NAMESPACE}/{item['metadata']['name']}": item for item in listed.get("items") or ()}
    for pod in pods:
        container = running[pod.name]
        problem = _mirror_problem(pod, container, mirrors.get(container.pod))
        if problem and await _has_stale_mirrors(client_pool, machine):
            problem = await _status_problem(client, pod, container)
        if problem:
            return _pod_unmet(client, pod, problem)
    return None


async def _has_stale_mirrors(client_pool: ClientPool, machine: Addressable) -> bool:
    """Return whether the kubelet cannot write its mirror pods: it has no Node, or etcd has an alarm."""
    has_node = await kubelet.node_name(await client_pool.client(machine)) is not None
    return not has_node or bool(await etcd_alarms.active_alarms(client_pool, [machine]))


async def _list_mirror_pods(client_pool: ClientPool, machine: Addressable, node: str) -> Json | str:
    """Return the list of a Node's mirror pods, or the reason why the node's API server does not serve it."""
    from talos_stacks.clients import kubernetes  # not needed in a preview

    try:
        async with await kubernetes.Client.of_node(client_pool, machine) as api:
            return await api.get(_PODS, labelSelector="tier=control-plane", fieldSelector=f"spec.nodeName={node}")
    except (kubernetes.KubernetesError, CredentialsError) as error:
        client_pool.forget_kubernetes(machine)
        return str(error)


def _mirror_problem(pod: DesiredPod, container: Container, mirror: Json | None) -> str:
    if mirror is None:
        return "has no mirror pod in Kubernetes yet"
    if versions_of(mirror) != pod.versions:
        return "has not restarted with the new configuration yet"
    return "" if _is_ready(mirror.get("status") or {}, container) else "is not ready"


async def _status_problem(client: Client, pod: DesiredPod, container: Container) -> str:
    """Judge a pod by the kubelet's own status, which has no annotations.

    The pod's ``startTime`` is that of the old mirror pod, so only the container's start counts.
    """
    status = (await _statuses(client)).get(container.pod, {})
    if not _is_ready(status, container):
        return "is not ready"
    running = _container_status(status, container).get("state", {}).get("running")
    if not running:
        return "is not ready"
    started = datetime.fromisoformat(running["startedAt"]).timestamp()  # in whole seconds
    return "" if started >= int(pod.changed) else "has not restarted with the new configuration yet"


async def _statuses(client: Client) -> dict[str, Json]:
    """Return the kubelet's status of each static pod, by ``namespace/name``."""
    listed = await client.resources("k8s", "StaticPodStatuses.kubernetes.talos.dev")
    return {name: MessageToDict(StaticPodStatusSpec.FromString(item.spec).pod_status) for name, item in listed.items()}


def _is_ready(status: Json, container: Container) -> bool:
    ready = any(item["type"] == "Ready" and item["status"] == "True" for item in status.get("conditions") or ())
    return ready and bool(_container_status(status, container))


def _container_status(status: Json, container: Container) -> Json:
    """Return the part of a pod's status that describes this run of the container. It is empty if there is none."""
    statuses: Sequence[Json] = status.get("containerStatuses") or ()
    for item in statuses:
        if item.get("containerID", "").rpartition("/")[2].startswith(container.id):
            return item
    return {}


async def _not_running(client: Client, pod: DesiredPod, containers: Sequence[Container]) -> Unmet:
    for name, status in (await _statuses(client)).items():
        for item in status.get("containerStatuses", ()) if name.startswith(f"{_NAMESPACE}/{pod.name}-") else ():
            waiting = item.get("state", {}).get("waiting", {})
            if waiting.get("reason") in _PULL_FAILURES and pod.image in waiting.get("message", ""):
                return FailedPull.of(client.address, pod.name, pod.image, waiting["message"])
    for container in containers:
        if error := await crashes.last_error(client, container.path, container=True):
            final = container.image == pod.image and crashes.rejects_flag(error, pod.command)
            return replace(_pod_unmet(client, pod, f"has exited; its last error: {error}"), final=final)
    return _pod_unmet(client, pod, "is not running")


def _pod_unmet(client: Client, pod: DesiredPod, problem: str) -> Unmet:
    hint = (
        f"if a change caused this, revert it and run `up` again; `talosctl -n {client.address} containers -k`"
        " and `talosctl logs -k` show more"
    )
    return Unmet(f"{pod.name} {problem}", hint, f"{pod.name} to be ready with its current configuration")
