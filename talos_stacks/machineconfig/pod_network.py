"""Recognize what gives pods their network and their Services: the CNI, kube-proxy, and a replacement for kube-proxy.

The names are fixed and never text from a config, so a message can show them whatever secrets the config has.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.cilium import CONFIG_MAP, CiliumSettings
from talos_stacks.machineconfig.cilium_version import find_broken_agent
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.values import get
from talos_stacks.topology import Node, Topology
lazy from talos_stacks.clients.kubernetes.addons import is_calico_installation, is_cni
lazy from talos_stacks.clients.talos.machine_config import parse_objects
lazy from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config

FLANNEL, KUBE_PROXY = "Talos's Flannel", "kube-proxy"
_CNI_NAME = ("cluster", "network", "cni", "name")
_PROXY_DISABLED = ("cluster", "proxy", "disabled")

_UNKNOWN_CNI = "the CNI of a manifest"
_CNIS = {
    "antrea": "Antrea",
    "calico": "Calico",
    "canal": "Canal",
    "cilium": "Cilium",
    "flannel": "Flannel",
    "kube-ovn": "Kube-OVN",
    "kube-router": "kube-router",
}
_NAME = re.compile(rf"(?:kube-)?({'|'.join(_CNIS)})(?:-(?:agent|cni|ds|node|etcd|typha|vxlan|v?[0-9.]+))?")
"""The usual names of a CNI's DaemonSet, release and manifest file."""
_MAY_MATTER = re.compile(rf"DaemonSet|operator\.tigera\.io|{CONFIG_MAP}|chart\W+cilium")
"""Other manifests are not parsed, because a chart can have megabytes of CRDs."""
_INLINE = ("cluster", "inlineManifests")
_CNI_URLS = ("cluster", "network", "cni", "urls")
_OTHER_URLS = ("cluster", "extraManifests")

_Objects = Sequence[Mapping[str, Any]]


@dataclass(frozen=True)
class NetworkPart:
    """One of Talos's own add-ons, or a manifest, with what it does for the pod network."""

    path: Path
    """The v1alpha1 field that has it."""
    manifest: str = ""
    """The name or the URL of the manifest, which may be a secret."""
    cni: str = ""
    service_proxy: str = ""
    """kube-proxy, or the name of its replacement."""
    has_secret: bool = False
    """Whether a placeholder may hide what the manifest installs."""
    cilium: CiliumSettings | None = None
    """The settings, if the manifest has cilium-config."""
    broken_cilium: Version | None = None
    """The version, if the manifest has a Cilium agent that cannot start on Talos 1.15."""


def network_parts(config: Configuration) -> list[NetworkPart]:
    """Return Talos's Flannel and kube-proxy if a control plane's config has them, and all its manifests."""
    parts = []
    if (config.find(*_CNI_NAME) or "flannel") == "flannel":
        parts.append(NetworkPart(_CNI_NAME, cni=FLANNEL))
    if not config.find(*_PROXY_DISABLED):
        parts.append(NetworkPart(_PROXY_DISABLED, service_proxy=KUBE_PROXY))
    for index, item in enumerate(config.find(*_INLINE) or ()):
        name, text = str(get(item, "name")), str(get(item, "contents") or "")
        parts.append(replace(_part_of_text(name, text), path=(*_INLINE, index)))
    return [*parts, *_external_parts(config)]


def cilium_part(config: Configuration) -> NetworkPart | None:
    """Return the manifest with cilium-config in a control plane's config. Of several, an update applies the last."""
    return next((part for part in reversed(network_parts(config)) if part.cilium), None)


def oldest_broken_cilium(parts: Iterable[NetworkPart]) -> Version | None:
    return min((part.broken_cilium for part in parts if part.broken_cilium), default=None)


def part_of_objects(path: Path, manifest: str, objects: _Objects) -> NetworkPart:
    cni, service_proxy = _classify(manifest, objects)
    cilium = CiliumSettings.first_in(objects)
    if cilium and cilium.is_chained:
        cni = ""
    if cilium and cilium.replaces_kube_proxy:
        service_proxy = "Cilium's kube-proxy replacement"
    return NetworkPart(path, manifest, cni, service_proxy, cilium=cilium, broken_cilium=find_broken_agent(objects))


def _external_parts(config: Configuration) -> Iterator[NetworkPart]:
    """Nothing is downloaded, so only the field and the name of the file can show that a manifest is a CNI."""
    for field, default in ((_CNI_URLS, _UNKNOWN_CNI), (_OTHER_URLS, "")):
        for index, url in enumerate(map(str, config.find(*field) or ())):
            file = url.partition("?")[0].rpartition("/")[2]
            cni = _known_cni(file.removesuffix(".yaml").removesuffix(".yml")) or default
            yield NetworkPart((*field, index), url, cni, has_secret=has_placeholder(url))


@lru_cache(maxsize=256)
def _part_of_text(manifest: str, text: str) -> NetworkPart:
    if not _MAY_MATTER.search(text):
        return NetworkPart((), manifest, _known_cni(manifest), has_secret=has_placeholder(text))
    objects = [item for item in parse_objects(text) or () if isinstance(item, dict)]
    return replace(part_of_objects((), manifest, objects), has_secret=has_placeholder(text))


def _classify(manifest: str, objects: _Objects) -> tuple[str, str]:
    """Return the CNI and the service proxy that a manifest installs. Each is empty if there is none."""
    cni, service_proxy, is_chained = _known_cni(manifest), "", False
    for item in objects:
        if item.get("kind") == "DaemonSet":
            name, pod = str(get(item, "metadata", "name")), get(item, "spec", "template", "spec")
            arguments = str([get(container, "args") for container in _containers(pod)])
            is_chained = is_chained or "--run-router=false" in arguments  # kube-router, only for network policies
            cni = _known_cni(name) or cni or (_UNKNOWN_CNI if _is_readable(pod) and is_cni(pod) else "")
            if name == KUBE_PROXY:
                service_proxy = "the kube-proxy of a manifest"
            elif "--run-service-proxy=true" in arguments:
                service_proxy = "kube-router's service proxy"
        elif is_calico_installation(item):
            cni = _CNIS["calico"]
            if get(item, "spec", "calicoNetwork", "linuxDataplane") == "BPF":
                service_proxy = "Calico's eBPF data plane"
    return "" if is_chained else cni, service_proxy


def _known_cni(name: str) -> str:
    match = _NAME.fullmatch(name)
    return _CNIS[match[1]] if match else ""


def _containers(pod: Any) -> list[Any]:
    containers = get(pod, "containers")
    return containers if isinstance(containers, list) else []


def _is_readable(pod: Any) -> bool:
    """Return whether a pod's images and host paths have their types. No API server has validated the manifest yet."""
    containers, volumes = _containers(pod), get(pod, "volumes")
    if not containers or not isinstance(volumes, list):
        return False
    host_paths = [get(volume, "hostPath", "path") for volume in volumes if get(volume, "hostPath")]
    texts = [*host_paths, *(get(container, "image") for container in containers)]
    return all(isinstance(volume, dict) for volume in volumes) and all(isinstance(text, str) for text in texts)


def find_cilium(topology: Topology, control_planes: Iterable[tuple[Node, Sequence[Patch]]]) -> CiliumSettings | None:
    """Return the settings in the patches of the first control plane that has any, or None.

    The patches are merged first, because a later one may replace or delete a manifest.
    """
    for node, patches in control_planes:
        if not any(CONFIG_MAP in patch.text for patch in patches):
            continue
        final = build_shared_config(topology, node, patches, lenient=True)
        if isinstance(final, FinalConfig) and (part := cilium_part(final.configuration)):
            return part.cilium
    return None
