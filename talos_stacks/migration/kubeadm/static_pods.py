"""Parse the static pods of kubeadm control plane nodes, which show how the components actually run."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Location
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.configuration import SECTIONS, Variable, Volume, flag_name
from talos_stacks.migration.kubeadm.objects import Object

_SECTIONS = {program: section for section, program in SECTIONS.items()}
_ADDRESS = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
_MIRROR = "kubernetes.io/config.mirror"
_KUBEADM_VOLUMES = (
    *("k8s-certs", "ca-certs", "kubeconfig", "flexvolume-dir", "etcd-certs", "etcd-data"),
    *("etc-ca-certificates", "etc-pki", "usr-share-ca-certificates", "usr-local-share-ca-certificates"),
)
"""The name prefixes of the volumes that kubeadm adds by default."""


@dataclass(frozen=True)
class StaticPod:
    """A component on one control plane node. ``section`` is its name in the ClusterConfiguration."""

    section: str
    file: str
    image: str
    arguments: Mapping[str, tuple[str, ...]]
    variables: tuple[Variable, ...]
    volumes: tuple[Volume, ...]
    resources: Mapping[str, Mapping[str, str]]
    address: str
    """The API server's advertise address and port. Empty for other components."""

    def location(self, *path: str) -> Location:
        """Return the location of a value in the input."""
        return Location(file=self.file, path=path)


def static_pods(objects: Sequence[Object]) -> tuple[StaticPod, ...]:
    """Return the kubeadm control plane components, sorted by file name."""
    pods = [pod for item in objects if _is_static(item) for pod in _components(item)]
    return tuple(sorted(pods, key=lambda pod: pod.file))


def other_pods(objects: Sequence[Object]) -> tuple[Object, ...]:
    """Return the static pods that are not control plane components, such as kube-vip."""
    return tuple(item for item in objects if _is_static(item) and not any(_components(item)))


def is_local_proxy(pod: Object) -> bool:
    """Return whether a static pod is Kubespray's proxy, which forwards a node's 127.0.0.1:6443 to the API servers."""
    return get(pod.value, "metadata", "labels", "k8s-app") in ("kube-nginx", "kube-haproxy")


def _is_static(pod: Object) -> bool:
    """Return whether an object is a static pod manifest, or its mirror pod, on a non-Talos node."""
    metadata = pod.value.get("metadata") or {}
    is_talos_pod = (metadata.get("labels") or {}).get("app.kubernetes.io/managed-by") == "Talos"
    is_from_manifest = "uid" not in metadata or _MIRROR in (metadata.get("annotations") or {})
    return pod.kind == "Pod" and is_from_manifest and not is_talos_pod


def _components(pod: Object) -> Iterator[StaticPod]:
    metadata, spec = pod.value.get("metadata") or {}, pod.value.get("spec") or {}
    for container in spec.get("containers") or ():
        section = _SECTIONS.get(container.get("name", ""))
        if section is None:
            continue
        words = [str(word) for key in ("command", "args") for word in container.get(key) or ()]
        yield StaticPod(
            section,
            pod.file,
            str(container.get("image", "")),
            parse_arguments(words[1:]),
            tuple(_variables(pod, container)),
            tuple(_volumes(pod, container, spec)),
            {kind: amounts for kind in ("limits", "requests") if (amounts := get(container, "resources", kind))},
            str((metadata.get("annotations") or {}).get(_ADDRESS, "")),
        )


def parse_arguments(words: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Parse a command line into values by flag name. It accepts ``--a=b``, ``--a b``, and ``--a``, which is true."""
    flags: dict[str, tuple[str, ...]] = {}
    rest = list(words)
    while rest:
        name, equals, value = rest.pop(0).partition("=")
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("--") else "true"
        name = flag_name(name.lstrip("-"))
        flags[name] = (*flags.get(name, ()), value)
    return flags


def _variables(pod: Object, container: Mapping[str, Any]) -> Iterator[Variable]:
    for entry in container.get("env") or ():
        value = None if "valueFrom" in entry else str(entry.get("value", ""))
        yield Variable(str(entry.get("name")), value, pod.location("env", str(entry.get("name"))))


def _volumes(pod: Object, container: Mapping[str, Any], spec: Mapping[str, Any]) -> Iterator[Volume]:
    """Yield the hostPath volumes that kubeadm did not add."""
    mounts = {str(entry.get("name")): str(entry.get("mountPath")) for entry in container.get("volumeMounts") or ()}
    for entry in spec.get("volumes") or ():
        name = str(entry.get("name"))
        if not name.startswith(_KUBEADM_VOLUMES):
            path = str((entry.get("hostPath") or {}).get("path", ""))
            yield Volume(name, path, mounts.get(name, ""), pod.location("volumes", name))
