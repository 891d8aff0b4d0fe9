"""Parse kubeadm's ClusterConfiguration (v1beta3 or v1beta4), and keep the location of each value."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location, did_you_mean, join_names, show
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.objects import Object, normalize_host, normalize_subnet

SECTIONS = {
    "apiServer": "kube-apiserver",
    "controllerManager": "kube-controller-manager",
    "scheduler": "kube-scheduler",
    "etcd": "etcd",
}
"""The binary of each component, keyed by its section name in the ClusterConfiguration and in Talos."""
_VERSIONS = ("kubeadm.k8s.io/v1beta3", "kubeadm.k8s.io/v1beta4")
_HOST_AND_PORT = re.compile(r"([\w.-]+|\[[0-9a-f:.]+\])(?::([0-9]*))?", re.IGNORECASE)
_IPV6 = re.compile(r"[0-9a-f]*(:[0-9a-f.]*){2,}", re.IGNORECASE)
_COMPONENT = frozenset({"extraArgs", "extraVolumes", "extraEnvs"})
_IMAGE = frozenset({"imageRepository", "imageTag"})
_ETCD = {"dataDir", "extraArgs", "extraEnvs", "serverCertSANs", "peerCertSANs", *_IMAGE}
_KNOWN_FIELDS: dict[tuple[str, ...], frozenset[str]] = {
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
    """A command-line flag of a component. ``name`` has no leading dashes."""

    name: str
    value: str
    location: Location
    is_manual_edit: bool = False
    """Whether the value comes from a manual edit of the static pod manifest."""


@dataclass(frozen=True)
class Volume:
    """A hostPath volume of a component's pod."""

    name: str
    host_path: str
    mount_path: str
    location: Location


@dataclass(frozen=True)
class Variable:
    """An environment variable. ``value`` is None if it uses ``valueFrom``."""

    name: str
    value: str | None = field(repr=False)
    location: Location


@dataclass(frozen=True)
class Component:
    """The extraArgs, extraVolumes and extraEnvs of a component."""

    arguments: tuple[Argument, ...] = ()
    volumes: tuple[Volume, ...] = ()
    variables: tuple[Variable, ...] = ()


class ClusterConfiguration:
    """A ClusterConfiguration with kubeadm's defaults filled in. Raises FindingsError with all errors at once."""

    def __init__(self, document: Object) -> None:
        self._document = document
        self._findings: list[Finding] = []
        version = str(document.value.get("apiVersion"))
        if version not in _VERSIONS:
            hint = "convert it with `kubeadm config migrate`"
            message = f"{show(version)} is not supported, only {join_names(_VERSIONS)} are"
            raise FindingsError([Finding(document.location("apiVersion"), message, hint)])
        self.kubernetes_version = self.text("kubernetesVersion")
        self.cluster_name = self.text("clusterName") or "kubernetes"
        self.endpoint = self.text("controlPlaneEndpoint")
        self.endpoint_host, self.endpoint_port = self._split_endpoint()
        self.certificates = posixpath.normpath(self.text("certificatesDir") or "/etc/kubernetes/pki")
        self.image_repository = self.text("imageRepository") or "registry.k8s.io"
        self.pod_subnet = self.text("networking", "podSubnet")
        self.service_subnet = self.text("networking", "serviceSubnet") or "10.96.0.0/12"
        for key, subnets in (("podSubnet", self.pod_subnet), ("serviceSubnet", self.service_subnet)):
            try:
                for subnet in subnets.split(",") if subnets else ():
                    ip_network(normalize_subnet(subnet))
            except ValueError:
                self._reject(("networking", key), f"{show(subnets)} is not a list of subnets")
        self.dns_domain = self.text("networking", "dnsDomain") or "cluster.local"
        self.cert_sans = tuple(normalize_host(str(name)) for name in self._get(list, "apiServer", "certSANs"))
        self.has_proxy = not self._get(bool, "proxy", "disabled")
        self.has_dns = not self._get(bool, "dns", "disabled")
        self.external_etcd = self._get(dict, "etcd", "external")
        self.external_endpoints = tuple(map(str, self._get(list, "etcd", "external", "endpoints")))
        self.components = {name: self._component(name) for name in SECTIONS}
        self.ignored_fields: list[Location] = []
        """Fields that kubeadm does not have and ignores with a warning. One that looks misspelled is an error."""
        self._findings += self._unknown_fields()
        if self._findings:
            raise FindingsError(self._findings)

    @property
    def is_from_kubespray(self) -> bool:
        """Whether the certificates are where Kubespray puts them. It makes /etc/kubernetes/pki a link to there."""
        return self.certificates == "/etc/kubernetes/ssl"

    def location(self, *path: str | int) -> Location:
        return self._document.location(*path)

    def text(self, *path: str) -> str:
        """Return the string at a path, or "" if it is unset."""
        return self._get(str, *path)

    def has(self, *path: str) -> bool:
        return self.value(*path) not in (None, "", [], {})

    def value(self, *path: str | int) -> Any:
        return get(self._document.value, *path)

    def _get[T: (str, bool, dict[str, Any], list[Any])](self, kind: type[T], *path: str) -> T:
        value = self.value(*path)
        if value is None:
            return kind()
        if isinstance(value, kind):
            return value
        expected = {str: "a string", bool: "true or false", dict: "a map", list: "a list"}[kind]
        self._reject(path, f"is not {expected}" if "extraEnvs" in path else f"{show(value)} is not {expected}")
        return kind()

    def _reject(self, path: tuple[str | int, ...], message: str) -> None:
        self._findings.append(Finding(self.location(*path), message, "correct it, as kubeadm rejects it too"))

    def _split_endpoint(self) -> tuple[str, int | None]:
        """Return the host without brackets, and the port if there is one (ParseHostPort in kubeadm's util)."""
        if not self.endpoint or _IPV6.fullmatch(self.endpoint):
            return self.endpoint.lower(), None
        if match := _HOST_AND_PORT.fullmatch(self.endpoint):
            port = int(match[2]) if match[2] else None
            if port is None or 0 < port < 2**16:
                return normalize_host(match[1].strip("[]")), port
        self._reject(("controlPlaneEndpoint",), f"{show(self.endpoint)} is not a host with an optional port")
        return "", None

    def _component(self, name: str) -> Component:
        path = ("etcd", "local") if name == "etcd" else (name,)
        return Component(
            tuple(self._arguments((*path, "extraArgs"))),
            tuple(self._volumes((*path, "extraVolumes"))),
            tuple(
                Variable(
                    str(entry.get("name")), None if "valueFrom" in entry else str(entry.get("value", "")), location
                )
                for location, entry in self._entries((*path, "extraEnvs"))
            ),
        )

    def _arguments(self, path: tuple[str, ...]) -> Iterator[Argument]:
        """Yield the flags: a map in v1beta3, and a list that may repeat a name in v1beta4."""
        raw = self.value(*path)
        if isinstance(raw, Mapping):
            for name, value in raw.items():
                yield Argument(flag_name(name), flag_value(value), self.location(*path, name))
            return
        for _, entry in self._entries(path):
            name = str(entry.get("name"))
            yield Argument(flag_name(name), flag_value(entry.get("value")), self.location(*path, name))

    def _volumes(self, path: tuple[str, ...]) -> Iterator[Volume]:
        for location, entry in self._entries(path):
            yield Volume(str(entry.get("name")), str(entry.get("hostPath")), str(entry.get("mountPath")), location)

    def _entries(self, path: tuple[str, ...]) -> Iterator[tuple[Location, Mapping[str, Any]]]:
        for index, entry in enumerate(self._get(list, *path)):
            if isinstance(entry, Mapping) and entry.get("name"):
                yield self.location(*path, index), entry
            else:
                self._reject((*path, index), "has no name")

    def _unknown_fields(self) -> Iterator[Finding]:
        for path, known in _KNOWN_FIELDS.items():
            raw = self.value(*path)
            if raw is not None and not isinstance(raw, Mapping):
                self._reject(path, f"{show(raw)} is not a map")
                continue
            for key in raw or ():
                if key in known:
                    continue
                location = self.location(*path, str(key))
                if suggestion := did_you_mean(str(key), known):
                    yield Finding(location, f"{show(key)} is not a kubeadm field{suggestion}", "correct or remove it")
                else:
                    self.ignored_fields.append(location)


def flag_name(name: str) -> str:
    """Return the usual spelling of a flag. Kubernetes components read underscores as hyphens."""
    return name.replace("_", "-")


def flag_value(value: object) -> str:
    """Return a value from extraArgs as text."""
    return str(value).lower() if isinstance(value, bool) else "" if value is None else str(value)
