"""The Kubernetes parts of a machine config: the images and arguments of the components, and the manifests."""

import hashlib
import json
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from talos_stacks.core.ports import KUBEPRISM_PORT
from talos_stacks.core.trees import find_value
from talos_stacks.machinery.component_arguments import Setting, settings_of
from talos_stacks.machinery.releases.versions import ImageRef

FastLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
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
    documents = documents_in(configuration, FastLoader)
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
    for document in yaml.load_all(configuration, FastLoader):
        for component in COMPONENTS if isinstance(document, dict) else ():
            yield from _arguments(document, component)


def tag(image: str) -> str:
    return ImageRef.parse(image).tag


def _arguments(document: Mapping[str, Any], component: Component) -> Iterator[Argument]:
    prefix = f"{component.document}:" if document.get("kind") else ".".join(component.path) + "."
    if document.get("kind") not in (None, component.document):
        return
    section = document if document.get("kind") else find_value(document, *component.path)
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


_INLINE, _EXTERNAL = "KubeInlineManifestConfig", "KubeExternalManifestConfig"
_SETTINGS = (
    ("cluster", "controlPlane", "endpoint"),
    ("cluster", "coreDNS"),
    ("cluster", "network"),
    ("cluster", "proxy"),
    ("cluster", "token"),
    ("machine", "features", "kubernetesTalosAPIAccess"),
)
_KINDS = frozenset(
    (*("KubeCoreDNSConfig", "KubeFlannelCNIConfig", "KubeNetworkConfig", "KubeProxyConfig"), "KubeTalosAPIAccessConfig")
)
_CLUSTER_SCOPED = """
    APIService CSIDriver CSINode CertificateSigningRequest ClusterRole ClusterRoleBinding ClusterTrustBundle
    CustomResourceDefinition DeviceClass FlowSchema GatewayClass IngressClass MutatingAdmissionPolicy
    MutatingAdmissionPolicyBinding MutatingWebhookConfiguration Namespace Node PersistentVolume PriorityClass
    PriorityLevelConfiguration RuntimeClass StorageClass ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding
    ValidatingWebhookConfiguration VolumeAttachment VolumeAttributesClass VolumeSnapshotClass
    VolumeSnapshotContent"""
"""The built-in kinds that are not namespaced."""
_DEFAULT_SERVER = f"https://127.0.0.1:{KUBEPRISM_PORT}"


class ManifestLoader(FastLoader):  # type: ignore[misc]
    """Reads dates and a bare ``=`` as strings, as Kubernetes does."""


for _tag in ("timestamp", "value"):
    ManifestLoader.add_constructor(f"tag:yaml.org,2002:{_tag}", yaml.SafeLoader.construct_yaml_str)


@dataclass(frozen=True)
class Declared:
    """The manifest-related parts of a machine config. Both fields may contain secrets.

    ``manifests`` maps each name to the text of an inline manifest or the URL of an external one. An unnamed external
    manifest is named by its URL. ``settings`` is the JSON of all settings that affect Talos's built-in manifests.
    """

    manifests: Mapping[str, str] = field(repr=False)
    settings: str = field(repr=False)


def declared(configuration: str) -> Declared:
    """Read a machine config, in the v1alpha1 or the multi-document form."""
    documents = [item for item in yaml.load_all(configuration, Loader=FastLoader) if isinstance(item, dict)]
    settings = [item for document in documents for item in _settings(document)]
    # The default is left out, so that it keeps the digest that earlier releases stored.
    if (server := _api_server(documents)) != _DEFAULT_SERVER:
        settings.append(server)
    manifests = dict(pair for document in documents for pair in _manifests(document))
    return Declared(manifests, json.dumps(settings, sort_keys=True, default=str))


def settings_digest(configs: Iterable[str]) -> str:
    """Return the digest of the settings that Talos builds its own manifests from, in the control planes' configs."""
    return digest(sorted({declared(config).settings for config in configs}))


def digest(texts: Iterable[str]) -> str:
    """Return what the state has in place of texts that may contain secrets."""
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()


def name_of(manifest: str) -> str:
    """Return the name in a manifest's resource ID, without the ordering prefix such as ``99-``."""
    return manifest.partition("-")[2]


def describe_manifest(name: str, shown: Container[str] | None) -> str:
    """Name a manifest for messages. ``shown`` has the names that are no secrets; without it, URLs are hidden."""
    if shown is None:
        return "a manifest from a URL" if "://" in name else f"manifest {name}"
    return f"manifest {name}" if name in shown else "a manifest whose name is a secret"


def _manifests(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    match document.get("kind"):
        case None:
            yield from _v1alpha1_manifests(document.get("cluster") or {})
        case kind if kind == _INLINE:
            yield document["name"], document.get("manifest") or ""
        case kind if kind == _EXTERNAL:
            yield document["name"], document.get("url") or ""


def _v1alpha1_manifests(cluster: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for item in cluster.get("inlineManifests") or ():
        if item.get("contents"):
            yield item["name"], item["contents"]
    cni = (cluster.get("network") or {}).get("cni") or {}
    provider = cluster.get("externalCloudProvider") or {}
    for url in (*(cluster.get("extraManifests") or ()), *(cni.get("urls") or ()), *(provider.get("manifests") or ())):
        yield url, url


def _settings(document: Mapping[str, Any]) -> Iterator[Any]:
    if document.get("kind") in _KINDS:
        yield document
    elif document.get("kind") is None:
        yield from (find_value(document, *path) for path in _SETTINGS)


def _api_server(documents: Iterable[Mapping[str, Any]]) -> str:
    """Return the URL that Talos gives to kube-proxy: KubePrism's, or else the cluster endpoint."""
    by_kind = {document.get("kind"): document for document in documents}
    v1alpha1 = by_kind.get(None)
    kubeprism = by_kind.get("KubePrismConfig") or find_value(v1alpha1, "machine", "features", "kubePrism") or {}
    if "KubePrismConfig" in by_kind or kubeprism.get("enabled"):
        return f"https://127.0.0.1:{kubeprism.get('port') or KUBEPRISM_PORT}"
    cluster = by_kind.get("KubeClusterConfig") or find_value(v1alpha1, "cluster", "controlPlane")
    return str(find_value(cluster, "endpoint"))


def parse_objects(text: str) -> list[Any] | None:
    """Return the objects of an inline manifest as JSON values, with lists unwrapped; None if the YAML is invalid."""
    try:
        documents = json.loads(json.dumps(list(yaml.load_all(text, Loader=ManifestLoader)), default=str))
    except yaml.YAMLError, TypeError, ValueError:
        return None
    mappings = (document for document in documents if document and isinstance(document, dict))
    return [item for it in mappings for item in (it["items"] if isinstance(it.get("items"), list) else (it,))]


def named_objects(text: str) -> list[dict[str, Any]]:
    """Return the objects of an inline manifest that have metadata; nothing if the YAML is invalid."""
    objects = parse_objects(text) or ()
    return [item for item in objects if isinstance(item, dict) and isinstance(item.get("metadata"), dict)]


def cluster_scoped_kinds(objects: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the kinds that are not namespaced: the built-in ones, and those of the CRDs among these objects."""
    definitions = (item.get("spec") for item in objects if item.get("kind") == "CustomResourceDefinition")
    custom = (find_value(spec, "names", "kind") for spec in definitions if find_value(spec, "scope") == "Cluster")
    return {*_CLUSTER_SCOPED.split(), *map(str, custom)}


def dropped_objects(old: Sequence[Mapping[str, Any]], remaining: Sequence[Mapping[str, Any]]) -> list[str]:
    """Name the old objects that do not remain.

    The sync ignores the namespace of a cluster-scoped object, and puts any other that has none into ``default``.
    """
    cluster_scoped = cluster_scoped_kinds((*old, *remaining))

    def identity(item: Mapping[str, Any]) -> tuple[str, ...]:
        kind, metadata = str(item.get("kind")), item["metadata"]
        namespace = "" if kind in cluster_scoped else metadata.get("namespace") or "default"
        return kind, str(namespace), str(metadata.get("name"))

    kept = set(map(identity, remaining))
    return [display_name(item) for item in old if identity(item) not in kept]


def display_name(manifest: Mapping[str, Any]) -> str:
    """Return an object's ``Kind namespace/name``."""
    metadata = manifest["metadata"]
    name = "/".join(str(metadata[key]) for key in ("namespace", "name") if metadata.get(key))
    return f"{manifest.get('kind')} {name}"
