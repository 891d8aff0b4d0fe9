"""Prove that a node's static pods run with the machine's current configuration: Talos's, and the user's own.

Talos stamps each pod with the versions of what it was rendered from. The kubelet replaces a pod when one changes.
Which files and secrets go into which pod differs between releases, so those checks only wait for a limited time.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from google.protobuf.json_format import MessageToDict

from talos_stacks.clients.talos import Client, CredentialsError, decode
from talos_stacks.clients.talos.gen.kubernetes_pb2 import StaticPodSpec, StaticPodStatusSpec
from talos_stacks.clients.talos.gen.resources_pb2 import SchedulerConfigSpec
from talos_stacks.clients.talos.machine_config import API_SERVER, STATIC_PODS
from talos_stacks.clients.talos.models import Container, Resource
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import etcd_alarms, kubelet, propagation
from talos_stacks.lifecycle.health.propagation import active_config, changed_since, is_pending, is_recent
from talos_stacks.lifecycle.health.pulling import FailedPull
from talos_stacks.lifecycle.health.unmet import Unmet
lazy from talos_stacks.clients import kubernetes

CONFIG_VERSION = "talos.dev/config-version"
CONFIG_FILE_VERSION = "talos.dev/config-file-version"
SECRETS_VERSION = "talos.dev/secrets-version"
ETCD_CA_FINGERPRINT = "talos.dev/etcd-ca-fingerprint"
"""From Talos 1.15 on, the API server's pod names the etcd CAs that it trusts."""
_FINAL = "final-"
"""From Talos 1.14 on, a pod is rendered from a second resource with this prefix, which includes the defaults."""
_CONFIG_FILES = ("AdmissionControlConfigs", "AuditPolicyConfigs", "AuthorizationConfigs")
_CONTROLLERS = r"k8s\.(ControlPlane|Render)\w+|secrets\.KubernetesController"
"""The controllers between the machine config and the pods. Releases add, rename and rewire them."""
_NEWER_CONFIG_FILES = ("AuthenticationConfigs",)


@dataclass(frozen=True)
class DesiredPod:
    """A static pod as Talos wants it to run. ``changed`` is Unix time on the machine's clock."""

    name: str
    image: str
    command: tuple[str, ...]
    versions: Mapping[str, str]
    changed: float

    @classmethod
    def of(cls, resource: Resource) -> DesiredPod:
        pod = MessageToDict(StaticPodSpec.FromString(resource.spec).pod)
        container = pod["spec"]["containers"][0]
        command = (*container.get("command", ()), *container.get("args", ()))
        return cls(resource.id, container["image"], command, versions_of(pod), resource.changed)


def versions_of(pod: Mapping[str, Any]) -> dict[str, str]:
    annotations = pod["metadata"].get("annotations") or {}
    keys = (CONFIG_VERSION, CONFIG_FILE_VERSION, SECRETS_VERSION, ETCD_CA_FINGERPRINT)
    return {key: annotations[key] for key in keys if key in annotations}


async def desired_pods(client: Client) -> list[DesiredPod] | Unmet:
    """Return the pods of the enabled components, or what Talos has yet to render. Raises TalosError."""
    if failure := await propagation.failure(client, _CONTROLLERS, "the configuration of the control plane"):
        return failure
    rendered = await client.resources("k8s", "StaticPods.kubernetes.talos.dev")
    pods: list[DesiredPod] = []
    has_final_configs = False
    for component in STATIC_PODS:
        configs = await client.resources(component.namespace, component.resource)
        config = configs.get(component.name)
        if component is not API_SERVER and (config is None or not _is_enabled(config)):
            continue
        if config is None or component.name not in rendered:
            return _not_rendered(client, f"the static pod of {component.name}")
        pods.append(DesiredPod.of(rendered[component.name]))
        source = configs.get(_FINAL + component.name, config)
        has_final_configs |= source is not config
        image = decode.component_image(component, config.spec)
        if (pods[-1].versions.get(CONFIG_VERSION), pods[-1].image) != (source.version, image):
            return _not_rendered(client, f"the new configuration of {component.name}")
    if await _has_pending_file(client, pods[0], (*_CONFIG_FILES, *(_NEWER_CONFIG_FILES if has_final_configs else ()))):
        return _not_rendered(client, "the new configuration files of the control plane")
    if not await _have_current_secrets(client, pods):
        return _not_rendered(client, "the new certificates and keys of the control plane")
    return pods


def _not_rendered(client: Client, what: str) -> Unmet:
    return Unmet(f"Talos has not rendered {what}", f"`talosctl -n {client.address} dmesg` shows why if it cannot")


def _is_enabled(config: Resource) -> bool:
    """Read the field ``enabled``, which the controller manager's spec has under the same number."""
    return SchedulerConfigSpec.FromString(config.spec).enabled


async def _has_pending_file(client: Client, api_server: DesiredPod, kinds: Sequence[str]) -> bool:
    """Check the audit policy and the like, for which Talos renders the API server's pod again."""
    for kind in kinds:
        for file in (await client.resources("controlplane", f"{kind}.kubernetes.talos.dev")).values():
            if await is_pending(client, file, api_server.changed):
                return True
    return False


async def _have_current_secrets(client: Client, pods: list[DesiredPod]) -> bool:
    """Check the certificates, which Talos issues again for any new CA, key or token. With RSA that takes seconds."""
    roots = await client.resources("secrets", "KubernetesRootSecrets.secrets.talos.dev")
    for issued in (await client.resources("secrets", "KubernetesSecrets.secrets.talos.dev")).values():
        is_behind = any(pod.versions.get(SECRETS_VERSION) != issued.version for pod in pods)
        if is_behind and await is_recent(client, issued.changed):
            return False
        if any([await is_pending(client, root, issued.changed) for root in roots.values()]):
            return False
    return True


_BUILT_IN = frozenset(component.name for component in STATIC_PODS)
_LOG_LINKS = "/var/log/containers"


async def user_pods_unmet(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Return the first changed pod whose new instance does not run. Raises TalosError.

    The user's pods have no version annotations, and a worker's Talos API reports no readiness. So the proof is weaker
    than for the control plane: each container runs, and it started after the change. Pods that the last apply left
    alone are not checked.
    """
    client = await client_pool.client(machine)
    changed = await _changed_by_last_apply(client)
    containers = await client.containers() if changed else ()
    for resource in changed:
        pod = MessageToDict(StaticPodSpec.FromString(resource.spec).pod)
        name = f"{pod['metadata'].get('namespace', 'default')}/{pod['metadata']['name']}"
        for container_name in _long_running(pod):
            own = [container for container in containers if container.is_of(name, container_name)]
            if problem := await _problem(client, resource, own):
                hint = f"revert the change and run `up` again, or see `talosctl -n {machine.address} logs kubelet`"
                return Unmet(f"container {container_name} of the static pod {name} {problem}", hint)
    return None


async def _changed_by_last_apply(client: Client) -> list[Resource]:
    listed = await client.resources("k8s", "StaticPods.kubernetes.talos.dev")
    pods = [resource for resource in listed.values() if resource.id not in _BUILT_IN]
    active = await active_config(client) if pods else None
    return [pod for pod in pods if active and active.version != "1" and not changed_since(active, pod.changed)]


def _long_running(pod: Mapping[str, Any]) -> list[str]:
    spec = pod.get("spec") or {}
    always = spec.get("restartPolicy", "Always") == "Always"
    return [container.get("name", "") for container in spec.get("containers") or ()] if always else []


async def _problem(client: Client, pod: Resource, containers: list[Container]) -> str:
    if running := next((container for container in containers if container.running), None):
        return "has not restarted with the new configuration yet" if await _is_old(client, running, pod) else ""
    error = await kubelet.last_error(client, containers[0].path, container=True) if containers else ""
    return f"has exited; its last error: {error}" if error else "is not running"


async def _is_old(client: Client, container: Container, pod: Resource) -> bool:
    """Date a container by the link to its log, which the kubelet creates right after it has started the container.

    Talos reports no start time, and with ``workloadIsolation`` a container's PID is not one of the host.
    """
    links = await client.modification_times(_LOG_LINKS)
    started = next((time for name, time in links.items() if f"{container.name}-{container.id}" in name), None)
    if started is None:
        return await is_pending(client, pod, acted=0)
    # No time limit: the kubelet ignores an invalid pod list, and the old container runs on.
    return changed_since(pod, started + 1)  # in whole seconds


_NAMESPACE = "kube-system"
_PODS = f"/api/v1/namespaces/{_NAMESPACE}/pods"
_PULL_FAILURES = ("ErrImagePull", "ImagePullBackOff")
Json = Mapping[str, Any]


async def unmet(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Return the first static pod that is not current and ready. Raises TalosError.

    The kubelet polls Talos for static pods every 20 s, so after an apply the old pods stay ready for a while. A pod is
    current when its mirror pod has the versions that Talos wants and is ready, and the container that the mirror pod
    names runs on the machine. The last check is needed because versions start again at 1 with every boot, and a mirror
    pod outlives its container.
    """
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
        if error := await kubelet.last_error(client, container.path, container=True):
            final = container.image == pod.image and kubelet.rejects_flag(error, pod.command)
            return replace(_pod_unmet(client, pod, f"has exited; its last error: {error}"), final=final)
    return _pod_unmet(client, pod, "is not running")


def _pod_unmet(client: Client, pod: DesiredPod, problem: str) -> Unmet:
    hint = (
        f"if a change caused this, revert it and run `up` again; `talosctl -n {client.address} containers -k`"
        " and `talosctl logs -k` show more"
    )
    return Unmet(f"{pod.name} {problem}", hint, f"{pod.name} to be ready with its current configuration")
