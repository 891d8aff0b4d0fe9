"""Read and change the images and arguments of the Kubernetes components in a machine config."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from talos_stacks.machinery.component_arguments import Setting, settings_of
from talos_stacks.machinery.releases.versions import ImageRef

_FastLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""For reading, which an upgrade does in every poll. Its positions are not always indexes into the text."""


@dataclass(frozen=True)
class Component:
    """A Kubernetes component that Talos runs.

    Its settings are at ``path`` in the v1alpha1 document, or in a separate document of the kind ``document``.
    ``resource`` and ``namespace`` identify the Talos resource that holds its effective spec.
    """

    name: str
    path: tuple[str, str]
    document: str
    resource: str = ""
    namespace: str = "controlplane"


API_SERVER = Component(
    "kube-apiserver", ("cluster", "apiServer"), "KubeAPIServerConfig", "APIServerConfigs.kubernetes.talos.dev"
)
CONTROLLER_MANAGER = Component(
    "kube-controller-manager",
    ("cluster", "controllerManager"),
    "KubeControllerManagerConfig",
    "ControllerManagerConfigs.kubernetes.talos.dev",
)
SCHEDULER = Component(
    "kube-scheduler", ("cluster", "scheduler"), "KubeSchedulerConfig", "SchedulerConfigs.kubernetes.talos.dev"
)
PROXY = Component("kube-proxy", ("cluster", "proxy"), "KubeProxyConfig")
KUBELET = Component(
    "kubelet", ("machine", "kubelet"), "KubeletConfig", "KubeletSpecs.kubernetes.talos.dev", namespace="k8s"
)
STATIC_PODS = (API_SERVER, CONTROLLER_MANAGER, SCHEDULER)
CONTROL_PLANE = (*STATIC_PODS, PROXY)
"""The components that are configured on control planes only, in upgrade order."""
COMPONENTS = (*CONTROL_PLANE, KUBELET)


def images(configuration: str) -> dict[str, str]:
    """Return the images that a machine config sets, by component name."""
    documents = documents_in(configuration, _FastLoader)
    nodes = {component.name: _image(documents, component) for component in COMPONENTS}
    return {name: node.value for name, node in nodes.items() if node}


def with_image(configuration: str, component: Component, image: str) -> str:
    """Replace one component's image and leave the rest of the text unchanged. Raises ValueError if it has no image."""
    node = _image(documents_in(configuration), component)
    if node is None:
        raise ValueError(f"the machine config sets no image for {component.name}")
    return configuration[: node.start_mark.index] + image + configuration[node.end_mark.index :]


@dataclass(frozen=True)
class Argument:
    """A flag, feature gate or admission plugin that a machine config sets. ``path`` is its path in the config."""

    component: str
    kind: str
    name: str
    path: str
    setting: Setting | None = None


def arguments(configuration: str) -> Iterator[Argument]:
    """Yield the extra arguments that a machine config passes to the components."""
    for document in yaml.load_all(configuration, _FastLoader):
        for component in COMPONENTS if isinstance(document, dict) else ():
            yield from _arguments(document, component)


def tag(image: str) -> str:
    """Return the tag of an image, with or without a digest."""
    return ImageRef.parse(image).tag


def _arguments(document: Mapping[str, Any], component: Component) -> Iterator[Argument]:
    prefix = f"{component.document}:" if document.get("kind") else ".".join(component.path) + "."
    section: Any = document
    if document.get("kind") not in (None, component.document):
        return
    for key in () if document.get("kind") else component.path:
        section = section.get(key) if isinstance(section, dict) else None
    if not isinstance(section, dict) or section.get("disabled") or section.get("enabled") is False:
        return
    key = "config" if document.get("kind") else "extraConfig"
    for setting in settings_of(component.name, section.get("extraArgs") or {}, section.get(key)):
        path = f"extraArgs.{setting.flag}" if setting.flag else f"{key}.featureGates.{setting.name}"
        yield Argument(component.name, setting.kind, setting.name, prefix + path, setting)


def documents_in(configuration: str, loader: Any = yaml.SafeLoader) -> list[yaml.MappingNode]:
    """Parse a machine config into YAML nodes, which keep their position and style."""
    composed = yaml.compose_all(configuration, Loader=loader)
    return [node for node in composed if isinstance(node, yaml.MappingNode)]


def _image(documents: list[yaml.MappingNode], component: Component) -> yaml.ScalarNode | None:
    for document in documents:
        kind = entry(document, "kind")
        if kind is None:
            section: yaml.Node | None = entry(entry(document, component.path[0]), component.path[1])
        else:
            section = document if kind.value == component.document else None
        image = entry(section, "image")
        if isinstance(image, yaml.ScalarNode) and image.value:
            return image
    return None


def entry(node: yaml.Node | None, key: str) -> Any:
    """Return the value node of a key in a YAML mapping, or None."""
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    return next((value for name, value in pairs if name.value == key), None)
