"""The parts of Kubernetes in a machine configuration: which image each has, and which arguments."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import yaml

_ADMISSION = "enable-admission-plugins"


@dataclass(frozen=True)
class Component:
    """A part of Kubernetes that Talos runs: where a configuration has its image, in either form.

    ``resource`` is the type of the machine's resource that says what runs, ``namespace`` the resource's.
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
"""What only control planes run, in the order in which a new version comes to it."""
COMPONENTS = (*CONTROL_PLANE, KUBELET)


def images(configuration: str) -> dict[str, str]:
    """Return the image of each component by its name, as far as a configuration names one."""
    documents = documents_in(configuration)
    found = {each.name: _image(documents, each) for each in COMPONENTS}
    return {name: node.value for name, node in found.items() if node}


def with_image(configuration: str, component: Component, image: str) -> str:
    """Return a configuration with another image of one component, and every other letter as it is.

    Raises ValueError where it names none.
    """
    node = _image(documents_in(configuration), component)
    if node is None:
        raise ValueError(f"its configuration names no image of {component.name}")
    return configuration[: node.start_mark.index] + image + configuration[node.end_mark.index :]


@dataclass(frozen=True)
class Argument:
    """A flag, a feature gate or an admission plugin that a configuration gives a component, and where."""

    component: str
    kind: str
    name: str
    place: str


def arguments(configuration: str) -> Iterator[Argument]:
    """Yield what a configuration gives the components beyond what Talos does."""
    for document in yaml.safe_load_all(configuration):
        for component in COMPONENTS if isinstance(document, dict) else ():
            yield from _arguments(document, component)


def tag(image: str) -> str:
    """Return the tag of an image, with or without a digest."""
    return image.partition("@")[0].rpartition(":")[2]


def _arguments(document: Mapping[str, Any], component: Component) -> Iterator[Argument]:
    place = "" if document.get("kind") else ".".join(component.path) + "."
    of: Any = document
    if document.get("kind") not in (None, component.document):
        return
    for step in () if document.get("kind") else component.path:
        of = of.get(step) if isinstance(of, dict) else None
    if not isinstance(of, dict):
        return
    for flag, value in (of.get("extraArgs") or {}).items():
        where = f"{place}extraArgs.{flag}"
        yield Argument(component.name, "flag", flag, where)
        values = ",".join(map(str, value)) if isinstance(value, list) else str(value)
        for name in filter(None, values.split(",")):
            if flag == "feature-gates":
                yield Argument(component.name, "feature gate", name.partition("=")[0].strip(), where)
            elif flag == _ADMISSION:
                yield Argument(component.name, "admission plugin", name.strip(), where)
    key = "config" if document.get("kind") else "extraConfig"
    for gate in (of.get(key) or {}).get("featureGates") or ():
        yield Argument(component.name, "feature gate", gate, f"{place}{key}.featureGates.{gate}")


def documents_in(configuration: str) -> list[yaml.MappingNode]:
    """Return the documents of a configuration as nodes, which know where they stand and how they are written."""
    composed = yaml.compose_all(configuration, Loader=yaml.SafeLoader)
    return [node for node in composed if isinstance(node, yaml.MappingNode)]


def _image(documents: list[yaml.MappingNode], component: Component) -> yaml.ScalarNode | None:
    for document in documents:
        kind = entry(document, "kind")
        if kind is None:
            of: yaml.Node | None = entry(entry(document, component.path[0]), component.path[1])
        else:
            of = document if kind.value == component.document else None
        image = entry(of, "image")
        if isinstance(image, yaml.ScalarNode) and image.value:
            return image
    return None


def entry(node: yaml.Node | None, key: str) -> Any:
    """Return the node of a key of a map."""
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    return next((value for name, value in pairs if name.value == key), None)
