"""Read the control plane's static pods that Talos offers to the kubelet, once they reflect the configuration.

Talos stamps each pod with the versions of what it was rendered from. The kubelet replaces a pod when one changes.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from google.protobuf.json_format import MessageToDict

from talosapi import answers
from talosapi.client import Client
from talosapi.components import API_SERVER, SCHEDULER, STATIC_PODS, Component
from talosapi.gen.kubernetes_pb2 import StaticPodSpec
from talosapi.gen.resources_pb2 import SchedulerConfigSpec
from talosapi.propagation import changed_since, is_pending
from talosapi.results import Resource
from talosapi.unmet import Unmet

CONFIG_VERSION = "talos.dev/config-version"
CONFIG_FILE_VERSION = "talos.dev/config-file-version"
SECRETS_VERSION = "talos.dev/secrets-version"
_FINAL = "final-"
"""From Talos 1.14 on, a pod is rendered from a second resource with this prefix, which includes the defaults."""
_CONFIG_FILES = ("AdmissionControlConfigs", "AuditPolicyConfigs", "AuthorizationConfigs")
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
    hint = f"`talosctl -n {client.address} dmesg` shows why if Talos cannot render it"
    rendered = await client.resources("k8s", "StaticPods.kubernetes.talos.dev")
    pods: list[DesiredPod] = []
    sources: dict[Component, Resource] = {}
    for component in STATIC_PODS:
        configs = await client.resources(component.namespace, component.resource)
        config = configs.get(component.name)
        if component is not API_SERVER and (config is None or not _is_enabled(config)):
            continue
        if config is None or component.name not in rendered:
            return Unmet(f"Talos has not rendered the static pod of {component.name}", hint)
        pod, source = DesiredPod.of(rendered[component.name]), configs.get(_FINAL + component.name, config)
        if (pod.versions.get(CONFIG_VERSION), pod.image) != (
            source.version,
            answers.component_image(component, config.spec),
        ):
            return Unmet(f"Talos has not rendered the new configuration of {component.name}", hint)
        pods.append(pod)
        sources[component] = source
    if not await _has_current_files(client, pods[0], sources):
        return Unmet("Talos has not rendered the new configuration files of the control plane", hint)
    if not await _have_current_secrets(client, pods):
        return Unmet("Talos has not rendered the new certificates and keys of the control plane", hint)
    return pods


def _is_enabled(config: Resource) -> bool:
    """Read the field ``enabled``, which the controller manager's spec has under the same number."""
    return SchedulerConfigSpec.FromString(config.spec).enabled


async def _has_current_files(client: Client, api_server: DesiredPod, sources: Mapping[Component, Resource]) -> bool:
    """Check the audit policy and the like. Talos keeps the old files, and the old pod, if one of them is invalid."""
    newer = sources[API_SERVER].id.startswith(_FINAL)
    inputs = [sources[SCHEDULER]] if SCHEDULER in sources else []
    for kind in (*_CONFIG_FILES, *(_NEWER_CONFIG_FILES if newer else ())):
        inputs += (await client.resources("controlplane", f"{kind}.kubernetes.talos.dev")).values()
    return not any(changed_since(resource, api_server.changed) for resource in inputs)


async def _have_current_secrets(client: Client, pods: list[DesiredPod]) -> bool:
    """Check the certificates, which Talos issues again for any new CA, key or token. With RSA that takes seconds."""
    roots = await client.resources("secrets", "KubernetesRootSecrets.secrets.talos.dev")
    for issued in (await client.resources("secrets", "KubernetesSecrets.secrets.talos.dev")).values():
        if any(pod.versions.get(SECRETS_VERSION) != issued.version for pod in pods):
            return False
        if any([await is_pending(client, root, issued.changed) for root in roots.values()]):
            return False
    return True
