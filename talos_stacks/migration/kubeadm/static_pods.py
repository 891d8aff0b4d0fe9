"""Parse the static pods of kubeadm control plane nodes, and work out the settings that each component runs with."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Location
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.configuration import (
    SECTIONS,
    Argument,
    ClusterConfiguration,
    Component,
    Variable,
    Volume,
    flag_name,
)
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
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


_KUBECONFIG = ("kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig")
_ARGUMENTS = {
    "apiServer": {
        "allow-privileged": "true",
        "authorization-mode": "Node,RBAC",
        "client-ca-file": "{pki}/ca.crt",
        "enable-admission-plugins": "NodeRestriction",
        "enable-bootstrap-token-auth": "true",
        "etcd-cafile": "{pki}/etcd/ca.crt",
        "etcd-certfile": "{pki}/apiserver-etcd-client.crt",
        "etcd-keyfile": "{pki}/apiserver-etcd-client.key",
        "etcd-servers": "https://127.0.0.1:2379",
        "kubelet-client-certificate": "{pki}/apiserver-kubelet-client.crt",
        "kubelet-client-key": "{pki}/apiserver-kubelet-client.key",
        "kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname",
        "proxy-client-cert-file": "{pki}/front-proxy-client.crt",
        "proxy-client-key-file": "{pki}/front-proxy-client.key",
        "requestheader-allowed-names": "front-proxy-client",
        "requestheader-client-ca-file": "{pki}/front-proxy-ca.crt",
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-username-headers": "X-Remote-User",
        "secure-port": "6443",
        "service-account-issuer": "https://kubernetes.default.svc.{domain}",
        "service-account-key-file": "{pki}/sa.pub",
        "service-account-signing-key-file": "{pki}/sa.key",
        "service-cluster-ip-range": "{services}",
        "tls-cert-file": "{pki}/apiserver.crt",
        "tls-private-key-file": "{pki}/apiserver.key",
    },
    "controllerManager": {
        **dict.fromkeys(_KUBECONFIG, "/etc/kubernetes/controller-manager.conf"),
        "allocate-node-cidrs": "true",
        "bind-address": "127.0.0.1",
        "client-ca-file": "{pki}/ca.crt",
        "cluster-cidr": "{pods}",
        "cluster-name": "{cluster}",
        "cluster-signing-cert-file": "{pki}/ca.crt",
        "cluster-signing-key-file": "{pki}/ca.key",
        "controllers": "*,bootstrapsigner,tokencleaner",
        "leader-elect": "true",
        "requestheader-client-ca-file": "{pki}/front-proxy-ca.crt",
        "root-ca-file": "{pki}/ca.crt",
        "service-account-private-key-file": "{pki}/sa.key",
        "service-cluster-ip-range": "{services}",
        "use-service-account-credentials": "true",
    },
    "scheduler": {
        **dict.fromkeys(_KUBECONFIG, "/etc/kubernetes/scheduler.conf"),
        "bind-address": "127.0.0.1",
        "leader-elect": "true",
    },
    "etcd": {
        "cert-file": "{pki}/etcd/server.crt",
        "client-cert-auth": "true",
        "data-dir": "{data}",
        "experimental-initial-corrupt-check": "true",
        "experimental-watch-progress-notify-interval": "5s",
        "feature-gates": "InitialCorruptCheck=true",
        "key-file": "{pki}/etcd/server.key",
        "listen-metrics-urls": "http://127.0.0.1:2381",
        "peer-cert-file": "{pki}/etcd/peer.crt",
        "peer-client-cert-auth": "true",
        "peer-key-file": "{pki}/etcd/peer.key",
        "peer-trusted-ca-file": "{pki}/etcd/ca.crt",
        "snapshot-count": "10000",
        "trusted-ca-file": "{pki}/etcd/ca.crt",
        "watch-progress-notify-interval": "5s",
    },
}
_RESOURCES = {
    "apiServer": {"cpu": "250m"},
    "controllerManager": {"cpu": "200m"},
    "scheduler": {"cpu": "100m"},
    "etcd": {"cpu": "100m", "memory": "100Mi"},
}
"""The default resource requests of kubeadm's static pods."""
PER_NODE = frozenset(
    (
        *("advertise-address", "name", "listen-client-urls", "advertise-client-urls", "listen-peer-urls"),
        *("initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state"),
    )
)
"""Flags that differ on each control plane node. Talos derives them itself."""
METRICS_FLAG = "listen-metrics-urls"
MACHINE_ADDRESS = re.compile(r"(?<=://)(?!127\.|0\.0\.0\.0|\[::1?\])([0-9.]+|\[[0-9a-fA-F:]+\])(?=:)")
"""An address in a URL that belongs to one machine, unlike a loopback address or the one for all interfaces."""


def default_arguments(section: str, config: ClusterConfiguration) -> dict[str, tuple[str, ...]]:
    values = {
        "pki": config.certificates,
        "domain": config.dns_domain,
        "services": config.service_subnet,
        "pods": config.pod_subnet,
        "cluster": config.cluster_name,
        "data": config.text("etcd", "local", "dataDir") or "/var/lib/etcd",
    }
    arguments: dict[str, tuple[str, ...]] = {
        name: (text.format_map(values),) for name, text in _ARGUMENTS[section].items()
    }
    if section == "apiServer" and config.external_etcd:
        arguments["etcd-servers"] = (",".join(config.external_endpoints),)
        for name, field in (("etcd-cafile", "caFile"), ("etcd-certfile", "certFile"), ("etcd-keyfile", "keyFile")):
            arguments[name] = (str(config.external_etcd.get(field)),)
    return arguments


@dataclass(frozen=True)
class EffectiveSettings:
    """The settings of a component that differ from kubeadm's defaults. ``arguments`` is keyed by flag name."""

    section: str
    arguments: Mapping[str, tuple[Argument, ...]]
    volumes: tuple[Volume, ...]
    variables: tuple[Variable, ...]
    resources: Mapping[str, Mapping[str, str]]
    location: Location


def effective_settings(
    section: str, config: ClusterConfiguration, pods: Sequence[StaticPod], out: ConversionBuilder
) -> EffectiveSettings:
    """Return a component's effective settings. Without pods, only the ClusterConfiguration is used."""
    component = config.components[section]
    pods = [pod for pod in pods if pod.section == section]
    defaults = default_arguments(section, config)
    custom: dict[str, tuple[Argument, ...]] = {}
    for name in sorted(
        {*(flag.name for flag in component.arguments), *(name for pod in pods for name in pod.arguments)}
    ):
        configured = tuple(flag for flag in component.arguments if flag.name == name)
        arguments = configured
        if pods and name not in PER_NODE:
            arguments = _effective_argument(section, name, configured, defaults.get(name, ()), pods, out)
        if not arguments:
            continue
        location, values = arguments[0].location, tuple(flag.value for flag in arguments)
        if name in PER_NODE:
            out.change(location, values[0], "Talos derives this for each control plane node")
        elif values == defaults.get(name):
            out.carry(location, values[0], "is kubeadm's default and needs no patch")
        else:
            custom[name] = arguments
    if not pods:
        return EffectiveSettings(section, custom, component.volumes, component.variables, {}, config.location(section))
    first = pods[0]
    resources = {} if first.resources == {"requests": _RESOURCES[section]} else first.resources
    return EffectiveSettings(
        section, custom, _effective_volumes(component, pods), first.variables, resources, first.location("resources")
    )


def _effective_argument(
    section: str,
    name: str,
    configured: tuple[Argument, ...],
    defaults: tuple[str, ...],
    pods: Sequence[StaticPod],
    out: ConversionBuilder,
) -> tuple[Argument, ...]:
    """Return a flag's values from the manifests, or nothing if it is only kubeadm's default."""
    values = _common_values(section, name, pods, out)
    if configured and not values:
        why = f"was manually removed from the manifest of {SECTIONS[section]} and stays unset"
        out.change(configured[0].location, configured[0].value, why)
    if values == (tuple(flag.value for flag in configured) or defaults):
        return configured
    return tuple(Argument(name, value, pods[0].location(f"--{name}"), is_manual_edit=True) for value in values)


def _common_values(section: str, name: str, pods: Sequence[StaticPod], out: ConversionBuilder) -> tuple[str, ...]:
    """Return the values on the first control plane node, and reject different values on another."""
    first, *others = pods
    values = first.arguments.get(name, ())
    for other in others:
        differing = other.arguments.get(name, ())
        if _shared_part(name, differing) != _shared_part(name, values):
            message = f"is the value of --{name} here, but {first.file} has {', '.join(values) or 'nothing'}"
            hint = "use the same value on all control plane nodes, or waive this to use the latter"
            shown = ", ".join(differing) or "nothing"
            out.reject(other.location(f"--{name}"), shown, message, hint, f"{section}.{name}.differs")
            break
    return values


def _shared_part(name: str, values: tuple[str, ...]) -> tuple[str, ...]:
    """Return a flag's values without what each machine has for itself."""
    return tuple(MACHINE_ADDRESS.sub("", value) for value in values) if name == METRICS_FLAG else values


def _effective_volumes(component: Component, pods: Sequence[StaticPod]) -> tuple[Volume, ...]:
    known = {volume.name for volume in component.volumes}
    mounted = {volume.name: volume for pod in pods for volume in pod.volumes}
    return (*component.volumes, *(volume for name, volume in mounted.items() if name not in known))
