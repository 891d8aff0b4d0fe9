"""Check that the user's own static pods (``machine.pods``) run as the last apply has changed them.

They have no version annotations, and a worker's Talos API reports no readiness. So the proof is weaker than for the
control plane: each container runs, and it started after the change. Pods that the last apply left alone are
not checked.
"""

from collections.abc import Mapping
from typing import Any

from google.protobuf.json_format import MessageToDict

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.gen.kubernetes_pb2 import StaticPodSpec
from talos_stacks.clients.talos.kubernetes_images import STATIC_PODS
from talos_stacks.clients.talos.models import Container, Resource
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health import crashes
from talos_stacks.lifecycle.health.propagation import active_config, changed_since, is_pending
from talos_stacks.lifecycle.health.unmet import Unmet

_BUILT_IN = frozenset(component.name for component in STATIC_PODS)
_LOG_LINKS = "/var/log/containers"


async def unmet(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    """Return the first changed pod whose new instance does not run. Raises TalosError."""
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
    error = await crashes.last_error(client, containers[0].path, container=True) if containers else ""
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
