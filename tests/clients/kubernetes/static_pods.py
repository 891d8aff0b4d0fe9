"""Read the mirror pods of a control plane from the Kubernetes API."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client

_PODS = "/api/v1/namespaces/kube-system/pods"
_APP = "k8s-app"
_VERSION = "talos.dev/config-version"


@dataclass(frozen=True)
class StaticPod:
    """A static pod. ``version`` is the version of the Talos resource that it was rendered from."""

    app: str
    host: str
    image: str
    version: str
    ready: bool

    @classmethod
    def of(cls, pod: Mapping[str, Any]) -> StaticPod:
        metadata, status = pod["metadata"], pod.get("status") or {}
        app = (metadata.get("labels") or {}).get(_APP, "")
        containers = {item["name"]: item.get("image", "") for item in pod["spec"]["containers"]}
        return cls(
            app,
            status.get("hostIP", ""),
            containers.get(app, ""),
            (metadata.get("annotations") or {}).get(_VERSION, ""),
            any(item["type"] == "Ready" and item["status"] == "True" for item in status.get("conditions") or ()),
        )


async def static_pods(client: Client, apps: tuple[str, ...], host: str) -> dict[str, StaticPod]:
    """Return the pods of these components on the node with the address ``host``."""
    listed = await client.get(_PODS, labelSelector=f"{_APP} in ({','.join(apps)})")
    pods = map(StaticPod.of, listed["items"])
    return {pod.app: pod for pod in pods if pod.host == host}
