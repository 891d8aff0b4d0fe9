"""The kubelets: their configuration, which kubeadm gives to all nodes alike."""

import json
from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any

from talos_stacks.findings import NOTHING
from talos_stacks.migration.kubeadm.configuration import Argument, ClusterConfiguration
from talos_stacks.migration.kubeadm.control_plane import external_cloud
from talos_stacks.migration.kubeadm.conversion_report import NODES, Transcript
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import Existing

_KUBEADM: Mapping[str, Any] = {
    "healthzBindAddress": "127.0.0.1",
    "healthzPort": 10248,
    "staticPodPath": "/etc/kubernetes/manifests",
    "rotateCertificates": True,
    "logging": {"flushFrequency": 0, "verbosity": 0},
}
"""What kubeadm itself writes."""
_MACHINE = frozenset(
    (
        *("cgroupDriver", "containerRuntimeEndpoint", "imageServiceEndpoint", "resolvConf", "volumePluginDir"),
        *("kubeReservedCgroup", "systemReservedCgroup", "enforceNodeAllocatable", "kubeletCgroups"),
        *("systemCgroups", "cgroupRoot"),
    )
)
"""What fits the machine that kubelet runs on; on Talos it is another one."""
_PROTECTED = frozenset(
    (
        *("authentication", "authorization", "port", "protectKernelDefaults", "rotateCertificates", "seccompDefault"),
        "staticPodPath",
    )
)
"""What no machine configuration may set (ProtectedConfigurationFields)."""
_OF_NODE = frozenset(
    (
        *("container-runtime-endpoint", "hostname-override", "node-ip", "node-labels", "pod-infra-container-image"),
        "register-with-taints",
    )
)
"""Arguments of one node."""
_ZERO: tuple[object, ...] = ("0s", "", None, 0, {}, [])
_CONFIG = ("machine", "kubelet", "extraConfig")


def kubelet(existing: Existing, out: Transcript) -> None:
    """Carry what somebody has set over to machine.kubelet."""
    _arguments(existing, out)
    found = existing.one("KubeletConfiguration")
    if found is None:
        place = existing.configuration.place()
        why = "without a KubeletConfiguration, kubelets get Talos's defaults; it is in the ConfigMap kubelet-config"
        out.change(place, "", why)
        return
    for field, value in found.value.items():
        if field in ("kind", "apiVersion", "metadata") or _says_nothing(value) or _KUBEADM.get(field) == value:
            continue
        if field == "clusterDNS":
            _dns(found, existing.configuration, out)
        elif field == "clusterDomain":
            _domain(found, existing.configuration, out)
        elif field in _MACHINE:
            out.change(found.place(field), value, "is Talos's own there")
        elif field in _PROTECTED:
            _protected(found, field, existing.configuration, out)
        elif any(text.startswith("/") for text in _texts(value)):
            message = "is a path of the machine, which Talos has not"
            out.refuse(found.place(field), value, message, "waive it to leave it out", f"kubelet.{field}")
        else:
            out.patch(NODES, (*_CONFIG, field), value)
            out.carry(found.place(field), value, ".".join((*_CONFIG, field)))


def _arguments(existing: Existing, out: Transcript) -> None:
    """Carry the arguments over that kubeadm was told when it made a node; all nodes get them."""
    for read in (*existing.all("InitConfiguration"), *existing.all("JoinConfiguration")):
        given = (read.value.get("nodeRegistration") or {}).get("kubeletExtraArgs") or {}
        pairs = given.items() if isinstance(given, Mapping) else [(each["name"], each["value"]) for each in given]
        for name, value in pairs:
            place = read.place("nodeRegistration", "kubeletExtraArgs", name)
            if name == "cloud-provider":
                external_cloud(Argument(name, str(value), place), out)
            elif name in _OF_NODE:
                out.change(place, value, "is found by Talos, or is in the Node")
            elif str(value).startswith("/"):
                message = "is a path of the machine, which Talos has not"
                out.refuse(place, value, message, "waive it to leave it out", f"kubelet.{name}")
            else:
                out.patch(NODES, ("machine", "kubelet", "extraArgs", name), str(value))
                out.carry(place, value, f"machine.kubelet.extraArgs.{name}")


def _says_nothing(value: object) -> bool:
    """Whether a whole field has its default. A number is left out then: 0 is somebody's, such as for no limit."""
    return _is_empty(value) and not isinstance(value, int)


def _is_empty(value: object) -> bool:
    """Whether a field is written as its zero, which means the default: false says something, nothing does not."""
    if isinstance(value, Mapping):
        return all(map(_is_empty, value.values()))
    return not isinstance(value, bool) and (value in _ZERO or str(value) == "0")


def _texts(value: object) -> list[str]:
    if isinstance(value, Mapping):
        return [text for each in value.values() for text in _texts(each)]
    if isinstance(value, list):
        return [text for each in value for text in _texts(each)]
    return [value] if isinstance(value, str) else []


def _dns(found: Object, given: ClusterConfiguration, out: Transcript) -> None:
    """Keep a DNS address that is not the tenth of the services, which is where both look for it."""
    servers = list(map(str, found.value["clusterDNS"]))
    subnets = [ip_network(each.strip(), strict=False) for each in given.service_subnet.split(",")]
    if set(servers) <= {str(subnet[10]) for subnet in subnets}:
        out.carry(found.place("clusterDNS"), ", ".join(servers), "is where Talos expects it, too")
        return
    out.patch(NODES, ("machine", "kubelet", "clusterDNS"), servers)
    out.carry(found.place("clusterDNS"), ", ".join(servers), "machine.kubelet.clusterDNS")


def _domain(found: Object, given: ClusterConfiguration, out: Transcript) -> None:
    domain = found.value["clusterDomain"]
    if domain != given.dns_domain:
        message = f"is not the domain of the cluster, {given.dns_domain}"
        cure = "make them equal, or waive it to take the cluster's"
        out.refuse(found.place("clusterDomain"), domain, message, cure, "kubelet.clusterDomain")
    else:
        out.carry(found.place("clusterDomain"), domain, "network.dnsDomain of the stack file")


def _protected(found: Object, field: str, given: ClusterConfiguration, out: Transcript) -> None:
    """Refuse what Talos decides, where it is not the same."""
    own = {
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": f"{given.certificates}/ca.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "protectKernelDefaults": True,
        "seccompDefault": True,
        "port": 10250,
        "rotateCertificates": True,
    }
    value = _without_zeros(found.value[field])
    shown = NOTHING if isinstance(value, Mapping) else value
    if value == own.get(field):
        out.carry(found.place(field), shown, "is what Talos sets, too")
    else:
        message = f"is not what Talos sets itself, {json.dumps(own.get(field))}"
        cure = "see that nobody needs it, and waive it"
        out.refuse(found.place(field), shown, message, cure, f"kubelet.{field}")


def _without_zeros(value: Any) -> Any:
    if not isinstance(value, Mapping):
        return value
    return {key: _without_zeros(each) for key, each in value.items() if not _is_empty(each)}
