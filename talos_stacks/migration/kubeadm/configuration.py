"""kubeadm's ClusterConfiguration, typed: v1beta3 and v1beta4 as one, with the place of everything."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeVar

from talos_stacks.findings import Finding, FindingsError, Place, near, show
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.objects import Object

T = TypeVar("T", str, bool, dict[str, Any], list[Any])
SECTIONS = {
    "apiServer": "kube-apiserver",
    "controllerManager": "kube-controller-manager",
    "scheduler": "kube-scheduler",
    "etcd": "etcd",
}
"""What ClusterConfiguration and Talos call a component, and its program."""
_VERSIONS = ("kubeadm.k8s.io/v1beta3", "kubeadm.k8s.io/v1beta4")
_COMPONENT = frozenset({"extraArgs", "extraVolumes", "extraEnvs"})
_IMAGE = frozenset({"imageRepository", "imageTag"})
_ETCD = {"dataDir", "extraArgs", "extraEnvs", "serverCertSANs", "peerCertSANs", *_IMAGE}
_KNOWN: dict[tuple[str, ...], frozenset[str]] = {
    (): frozenset(
        (
            *("apiVersion", "kind", "apiServer", "caCertificateValidityPeriod", "certificateValidityPeriod"),
            *("certificatesDir", "clusterName", "controlPlaneEndpoint", "controllerManager", "dns"),
            *("encryptionAlgorithm", "etcd", "featureGates", "imageRepository", "kubernetesVersion"),
            *("networking", "proxy", "scheduler"),
        )
    ),
    ("apiServer",): _COMPONENT | {"certSANs", "timeoutForControlPlane"},
    ("controllerManager",): _COMPONENT,
    ("scheduler",): _COMPONENT,
    ("etcd",): frozenset({"local", "external"}),
    ("etcd", "local"): frozenset(_ETCD),
    ("networking",): frozenset({"serviceSubnet", "podSubnet", "dnsDomain"}),
    ("dns",): _IMAGE | {"disabled", "type"},
    ("proxy",): frozenset({"disabled"}),
}


@dataclass(frozen=True)
class Argument:
    """One argument of a component, without its dashes."""

    name: str
    value: str
    place: Place
    by_hand: bool = False
    """Whether only the static pod's manifest has it so."""


@dataclass(frozen=True)
class Volume:
    """A path of the machine in a component's pod."""

    name: str
    host_path: str
    mount_path: str
    place: Place


@dataclass(frozen=True)
class Variable:
    """An environment variable; ``value`` is None where it comes from elsewhere."""

    name: str
    value: str | None = field(repr=False)
    place: Place


@dataclass(frozen=True)
class Component:
    """What somebody has said of a component."""

    arguments: tuple[Argument, ...] = ()
    volumes: tuple[Volume, ...] = ()
    variables: tuple[Variable, ...] = ()


class ClusterConfiguration:
    """A ClusterConfiguration; what it leaves out has kubeadm's defaults. Raises FindingsError for what it cannot be."""

    def __init__(self, read: Object) -> None:
        """Read all of it, and tell all that is wrong at once."""
        self._read = read
        self._findings: list[Finding] = []
        version = str(read.value.get("apiVersion"))
        if version not in _VERSIONS:
            cure = "bring it to a newer one with `kubeadm config migrate`"
            message = f"{show(version)} is none of {', '.join(_VERSIONS)}"
            raise FindingsError([Finding(read.place("apiVersion"), message, cure)])
        self.kubernetes_version = self.text("kubernetesVersion")
        self.cluster_name = self.text("clusterName") or "kubernetes"
        self.endpoint = self.text("controlPlaneEndpoint")
        self.certificates = self.text("certificatesDir") or "/etc/kubernetes/pki"
        self.image_repository = self.text("imageRepository") or "registry.k8s.io"
        self.pod_subnet = self.text("networking", "podSubnet")
        self.service_subnet = self.text("networking", "serviceSubnet") or "10.96.0.0/12"
        self.dns_domain = self.text("networking", "dnsDomain") or "cluster.local"
        self.cert_sans = tuple(map(str, self._get(list, "apiServer", "certSANs")))
        self.has_proxy = not self._get(bool, "proxy", "disabled")
        self.has_dns = not self._get(bool, "dns", "disabled")
        self.external_etcd = self._get(dict, "etcd", "external")
        self.external_endpoints = tuple(map(str, self._get(list, "etcd", "external", "endpoints")))
        self.components = {name: self._component(name) for name in SECTIONS}
        self._findings += self._unknown()
        if self._findings:
            raise FindingsError(self._findings)

    def place(self, *path: str | int) -> Place:
        """Where something of it is in the input."""
        return self._read.place(*path)

    def text(self, *path: str) -> str:
        """Return the text at a path, empty where there is none."""
        return self._get(str, *path)

    def has(self, *path: str) -> bool:
        """Whether something is said at a path."""
        return self.value(*path) not in (None, "", [], {})

    def value(self, *path: str | int) -> Any:
        """Return what is said at a path; None for nothing."""
        return get(self._read.value, *path)

    def _get(self, kind: type[T], *path: str) -> T:
        value = self.value(*path)
        if value is None:
            return kind()
        if isinstance(value, kind):
            return value
        what = {str: "text", bool: "true or false", dict: "a map", list: "a list"}[kind]
        self._refuse(path, f"is not {what}" if "extraEnvs" in path else f"{show(value)} is not {what}")
        return kind()

    def _refuse(self, path: tuple[str | int, ...], message: str) -> None:
        self._findings.append(Finding(self.place(*path), message, "correct it: kubeadm does not take it either"))

    def _component(self, name: str) -> Component:
        path = ("etcd", "local") if name == "etcd" else (name,)
        return Component(
            tuple(self._arguments((*path, "extraArgs"))),
            tuple(self._volumes((*path, "extraVolumes"))),
            tuple(
                Variable(str(each.get("name")), None if "valueFrom" in each else str(each.get("value", "")), place)
                for place, each in self._entries((*path, "extraEnvs"))
            ),
        )

    def _arguments(self, path: tuple[str, ...]) -> Iterator[Argument]:
        """Yield arguments; those of v1beta3 are a map, those of v1beta4 a list in which a name may be there twice."""
        given = self.value(*path)
        if isinstance(given, Mapping):
            for name, value in given.items():
                yield Argument(name, _argument(value), self.place(*path, name))
            return
        for _, each in self._entries(path):
            yield Argument(
                str(each.get("name")), _argument(each.get("value")), self.place(*path, str(each.get("name")))
            )

    def _volumes(self, path: tuple[str, ...]) -> Iterator[Volume]:
        for place, each in self._entries(path):
            yield Volume(str(each.get("name")), str(each.get("hostPath")), str(each.get("mountPath")), place)

    def _entries(self, path: tuple[str, ...]) -> Iterator[tuple[Place, Mapping[str, Any]]]:
        for index, each in enumerate(self._get(list, *path)):
            if isinstance(each, Mapping) and each.get("name"):
                yield self.place(*path, index), each
            else:
                self._refuse((*path, index), "has no name")

    def _unknown(self) -> Iterator[Finding]:
        for path, known in _KNOWN.items():
            given = self.value(*path)
            if given is not None and not isinstance(given, Mapping):
                self._refuse(path, f"{show(given)} is not a map")
                continue
            for key in given or ():
                if key not in known:
                    message = f"{show(key)} is no field of kubeadm's{near(str(key), known)}"
                    yield Finding(self.place(*path, str(key)), message, "correct it or take it out")


def _argument(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else "" if value is None else str(value)
