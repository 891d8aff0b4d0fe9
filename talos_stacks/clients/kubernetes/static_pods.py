"""The static pods of a control plane, as the API shows them: mirror pods, which nobody can change there."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client

_PODS = "/api/v1/namespaces/kube-system/pods"
_APP = "k8s-app"
_VERSION = "talos.dev/config-version"


@dataclass(frozen=True)
class StaticPod:
    """A static pod. ``version`` is that of the machine's resource that it was made from."""

    app: str
    host: str
    image: str
    version: str
    ready: bool

    @classmethod
    def of(cls, pod: Mapping[str, Any]) -> "StaticPod":
        """Take what the API says."""
        metadata, status = pod["metadata"], pod.get("status") or {}
        app = (metadata.get("labels") or {}).get(_APP, "")
        containers = {each["name"]: each.get("image", "") for each in pod["spec"]["containers"]}
        return cls(
            app,
            status.get("hostIP", ""),
            containers.get(app, ""),
            (metadata.get("annotations") or {}).get(_VERSION, ""),
            any(each["type"] == "Ready" and each["status"] == "True" for each in status.get("conditions") or ()),
        )


async def static_pods(client: Client, apps: tuple[str, ...], host: str) -> dict[str, StaticPod]:
    """Return the pods of these names at an address; raises KubernetesError."""
    listed = await client.get(_PODS, labelSelector=f"{_APP} in ({','.join(apps)})")
    found = map(StaticPod.of, listed["items"])
    return {pod.app: pod for pod in found if pod.host == host}
