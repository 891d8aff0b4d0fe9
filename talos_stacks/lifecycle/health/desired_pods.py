"""Read the control plane's static pods that Talos offers to the kubelet, once they reflect the configuration.

Talos stamps each pod with the versions of what it was rendered from. The kubelet replaces a pod when one changes.
Which files and secrets go into which pod differs between releases, so those checks only wait for a limited time.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from google.protobuf.json_format import MessageToDict

from talos_stacks.clients.talos import decode
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.gen.kubernetes_pb2 import StaticPodSpec
from talos_stacks.clients.talos.gen.resources_pb2 import SchedulerConfigSpec
from talos_stacks.clients.talos.kubernetes_images import API_SERVER, STATIC_PODS
from talos_stacks.clients.talos.models import Resource
from talos_stacks.lifecycle.health import controllers
from talos_stacks.lifecycle.health.propagation import is_pending, is_recent
from talos_stacks.lifecycle.health.unmet import Unmet

CONFIG_VERSION = "talos.dev/config-version"
CONFIG_FILE_VERSION = "talos.dev/config-file-version"
SECRETS_VERSION = "talos.dev/secrets-version"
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
    def of(cls, resource: Resource) -> "DesiredPod":
        """Read a StaticPod resource."""
        pod = MessageToDict(StaticPodSpec.FromString(resource.spec).pod)
        container = pod["spec"]["containers"][0]
        command = (*container.get("command", ()), *container.get("args", ()))
        return cls(resource.id, container["image"], command, versions_of(pod), resource.changed)


def versions_of(pod: Mapping[str, Any]) -> dict[str, str]:
    """Return the version annotations of a static pod or of its mirror pod."""
    annotations = pod["metadata"].get("annotations") or {}
    return {
        key: annotations[key] for key in (CONFIG_VERSION, CONFIG_FILE_VERSION, SECRETS_VERSION) if key in annotations
    }


async def desired_pods(client: Client) -> list[DesiredPod] | Unmet:
    """Return the pods of the enabled components, or what Talos has yet to render. Raises TalosError."""
    if failure := await controllers.failure(client, _CONTROLLERS, "the configuration of the control plane"):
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
