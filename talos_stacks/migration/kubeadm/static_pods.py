"""The static pods of kubeadm's control planes: how their components really run."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Place
from talos_stacks.migration.kubeadm.configuration import SECTIONS, Variable, Volume
from talos_stacks.migration.kubeadm.objects import Object

_SECTIONS = {program: section for section, program in SECTIONS.items()}
_ADDRESS = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
_MIRROR = "kubernetes.io/config.mirror"
_KUBEADM_VOLUMES = (
    *("k8s-certs", "ca-certs", "kubeconfig", "flexvolume-dir", "etcd-certs", "etcd-data"),
    *("etc-ca-certificates", "etc-pki", "usr-share-ca-certificates", "usr-local-share-ca-certificates"),
)
"""How the names of those volumes begin that kubeadm makes by itself."""


@dataclass(frozen=True)
class StaticPod:
    """A component on one control plane. ``section`` is its name in a ClusterConfiguration."""

    section: str
    file: str
    image: str
    arguments: Mapping[str, tuple[str, ...]]
    variables: tuple[Variable, ...]
    volumes: tuple[Volume, ...]
    resources: Mapping[str, Mapping[str, str]]
    address: str
    """Where the API server is advertised, with its port; empty for other components."""

    def place(self, *path: str) -> Place:
        """Where something of it is in the input."""
        return Place(file=self.file, path=path)


def static_pods(objects: Sequence[Object]) -> tuple[StaticPod, ...]:
    """Return the components of kubeadm's control planes in the order of their files."""
    found = [pod for each in objects if _is_static(each) for pod in _components(each)]
    return tuple(sorted(found, key=lambda pod: pod.file))


def other_pods(objects: Sequence[Object]) -> tuple[Object, ...]:
    """Return the static pods that are no component of Kubernetes, such as kube-vip."""
    return tuple(each for each in objects if _is_static(each) and not any(_components(each)))


def _is_static(read: Object) -> bool:
    """Whether it is a pod that a kubelet has from a file, on no machine of Talos: in the API it is a mirror of that."""
    metadata = read.value.get("metadata") or {}
    is_of_talos = (metadata.get("labels") or {}).get("app.kubernetes.io/managed-by") == "Talos"
    is_a_file = "uid" not in metadata or _MIRROR in (metadata.get("annotations") or {})
    return read.kind == "Pod" and is_a_file and not is_of_talos


def _components(read: Object) -> Iterator[StaticPod]:
    metadata, spec = read.value.get("metadata") or {}, read.value.get("spec") or {}
    for container in spec.get("containers") or ():
        section = _SECTIONS.get(container.get("name", ""))
        if section is None:
            continue
        words = [str(word) for key in ("command", "args") for word in container.get(key) or ()]
        yield StaticPod(
            section,
            read.file,
            str(container.get("image", "")),
            arguments_of(words[1:]),
            tuple(_variables(read, container)),
            tuple(_volumes(read, container, spec)),
            container.get("resources") or {},
            str((metadata.get("annotations") or {}).get(_ADDRESS, "")),
        )


def arguments_of(words: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return the arguments of a command line by their names: `--a=b`, `--a b`, and `--a` alone, which is true."""
    found: dict[str, tuple[str, ...]] = {}
    rest = list(words)
    while rest:
        name, equals, value = rest.pop(0).partition("=")
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("--") else "true"
        name = name.lstrip("-")
        found[name] = (*found.get(name, ()), value)
    return found


def _variables(read: Object, container: Mapping[str, Any]) -> Iterator[Variable]:
    for each in container.get("env") or ():
        value = None if "valueFrom" in each else str(each.get("value", ""))
        yield Variable(str(each.get("name")), value, read.place("env", str(each.get("name"))))


def _volumes(read: Object, container: Mapping[str, Any], spec: Mapping[str, Any]) -> Iterator[Volume]:
    """Yield the paths of the machine that somebody has added."""
    mounts = {str(each.get("name")): str(each.get("mountPath")) for each in container.get("volumeMounts") or ()}
    for each in spec.get("volumes") or ():
        name = str(each.get("name"))
        if not name.startswith(_KUBEADM_VOLUMES):
            path = str((each.get("hostPath") or {}).get("path", ""))
            yield Volume(name, path, mounts.get(name, ""), read.place("volumes", name))
