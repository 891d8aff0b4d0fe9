"""Convert the kubelet configuration, which all nodes share, and keep existing pods running as before.

Sources: controllers/k8s/kubelet_spec.go and pkg/kernel/kspp in Talos v1.14.0-rc.1.
"""

import json
from collections.abc import Mapping
from ipaddress import ip_network
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import NOTHING
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.components import MISSING_HOST_PATH
from talos_stacks.migration.kubeadm.configuration import Argument, ClusterConfiguration, flag_name, flag_value
from talos_stacks.migration.kubeadm.control_plane import convert_cloud_provider
from talos_stacks.migration.kubeadm.conversion_report import (
    NODES,
    POD_DEFAULTS,
    ConversionBuilder,
    holds_secret,
    node_patch,
)
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, successor_name
from talos_stacks.migration.kubeadm.objects import WITH_KUBELET_ARGUMENTS, Object, normalize_subnet
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster

_KUBEADM_DEFAULTS: Mapping[str, Any] = {
    "healthzBindAddress": "127.0.0.1",
    "healthzPort": 10248,
    "staticPodPath": "/etc/kubernetes/manifests",
    "rotateCertificates": True,
    "logging": {"flushFrequency": 0, "verbosity": 0},
}
"""The values that kubeadm sets by default."""
_HOST_SPECIFIC = frozenset(
    (
        *("cgroupDriver", "containerRuntimeEndpoint", "imageServiceEndpoint", "resolvConf", "volumePluginDir"),
        *("kubeReservedCgroup", "systemReservedCgroup", "enforceNodeAllocatable", "kubeletCgroups"),
        *("systemCgroups", "cgroupRoot", "address"),
    )
)
"""Fields that depend on the host's operating system. Talos sets its own values."""
_PROTECTED = ("authentication", "authorization", "port", "protectKernelDefaults", "rotateCertificates", "staticPodPath")
"""Fields that a machine config must not set (ProtectedConfigurationFields in Talos)."""
_PER_NODE_FLAGS = frozenset(
    (
        *("container-runtime-endpoint", "hostname-override", "node-ip", "node-labels", "pod-infra-container-image"),
        "register-with-taints",
    )
)
"""Flags that are specific to one node."""
_ZERO: tuple[object, ...] = ("0s", "", None, 0, {}, [])
_CONFIG = ("machine", "kubelet", "extraConfig")
_KUBELET = ("machine", "kubelet")
_DEFAULT_MAX_PODS = 110
_BUILT_IN_RESOURCES = ("cpu", "memory", "pods", "ephemeral-storage")
_UNREAD = (
    "the kubelets' own flags (/var/lib/kubelet/kubeadm-flags.env, /etc/default/kubelet) are not read;"
    " put those that you need into machine.kubelet.extraArgs",
    "containerd's mirrors, credentials and runtimes are not read; use network.registryMirrors and patches",
    "the machines' sysctls, kernel modules and packages are not read, and Talos's kernel is hardened: it denies user"
    " namespaces, unprivileged BPF and perf events; use machine.sysctls, machine.kernel.modules and extensions",
)


def convert_kubelet(existing: SourceCluster, out: ConversionBuilder) -> None:
    _convert_extra_args(existing, out)
    document = _configuration(existing, out)
    _convert_seccomp(existing, document, out)
    if document is None:
        location = existing.configuration.location()
        why = "no KubeletConfiguration was provided (ConfigMap kubelet-config), so kubelets get Talos's defaults"
        out.change(location, "", why)
        return
    for field, value in document.value.items():
        if field in ("kind", "apiVersion", "metadata") or _is_default(value) or _KUBEADM_DEFAULTS.get(field) == value:
            continue
        if field == "clusterDNS":
            _convert_cluster_dns(document, existing.configuration, out)
        elif field == "clusterDomain":
            _convert_cluster_domain(document, existing.configuration, out)
        elif field == "seccompDefault":
            out.carry(document.location(field), value, "machine.kubelet.defaultRuntimeSeccompProfileEnabled")
        elif field in _HOST_SPECIFIC:
            out.change(document.location(field), value, "Talos sets its own value")
        elif field in _PROTECTED:
            _check_protected(document, field, existing.configuration, out)
        else:
            _copy_field(document, field, out)


def _copy_field(document: Object, field: str, out: ConversionBuilder) -> None:
    location, value = document.location(field), document.value[field]
    if any(isinstance(item, str) and item.startswith("/") for _, item in walk(value)):
        out.reject(location, value, MISSING_HOST_PATH, "waive this to drop it", f"kubelet.{field}")
    else:
        out.copy(location, value, NODES, (*_CONFIG, field), value)


def _convert_seccomp(existing: SourceCluster, document: Object | None, out: ConversionBuilder) -> None:
    """Leave pods without a seccomp profile unconfined, unless the kubelets already confine them."""
    has_flag = get(out.patches, NODES, "machine", "kubelet", "extraArgs", "seccomp-default") == "true"
    if has_flag or (document and document.value.get("seccompDefault")):
        return
    note = "Under kubeadm, a pod without a seccomp profile is unconfined. Talos would give it RuntimeDefault."
    out.patch(POD_DEFAULTS, ("machine", "kubelet", "defaultRuntimeSeccompProfileEnabled"), False, note)
    why = "Talos's default seccomp profile for pods is turned off (defaultRuntimeSeccompProfileEnabled)"
    out.change(existing.configuration.location(), "", why)


def _configuration(existing: SourceCluster, out: ConversionBuilder) -> Object | None:
    """Return the KubeletConfiguration that the kubelets use, if it was provided."""
    documents = existing.all("KubeletConfiguration")
    files = [item for item in documents if not item.file.startswith("ConfigMap ")]
    if existing.configuration.is_from_kubespray and files:
        documents = files
    elif existing.configuration.is_from_kubespray and documents:
        why = "Kubespray's kubelets read /etc/kubernetes/kubelet-config.yaml instead; pass a worker's copy"
        out.change(documents[0].location(), "", why)
    return next(iter(documents), None)


def _convert_extra_args(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Convert the kubeletExtraArgs from ``kubeadm init`` and ``kubeadm join``. They apply to all nodes."""
    for document in (*existing.all("InitConfiguration"), *existing.all("JoinConfiguration")):
        extra_args = (document.value.get("nodeRegistration") or {}).get("kubeletExtraArgs") or {}
        if not isinstance(extra_args, Mapping):
            document.require(WITH_KUBELET_ARGUMENTS)
        pairs = (
            extra_args.items()
            if isinstance(extra_args, Mapping)
            else [(item["name"], item.get("value")) for item in extra_args]
        )
        for key, raw in pairs:
            name, value = flag_name(key), flag_value(raw)
            location = document.location("nodeRegistration", "kubeletExtraArgs", key)
            if name == "cloud-provider":
                convert_cloud_provider(Argument(name, value, location), out)
            elif name in _PER_NODE_FLAGS:
                out.change(location, value, "is derived by Talos or taken from the Node")
            elif value.startswith("/"):
                out.reject(location, value, MISSING_HOST_PATH, "waive this to drop it", f"kubelet.{name}")
            elif holds_secret(name, value):
                out.reject_secret(location, f"--{name}", f"kubelet.{name}")
            else:
                out.copy(location, value, NODES, ("machine", "kubelet", "extraArgs", name), value)


def _is_default(value: object) -> bool:
    """Return whether a field has its default. Default numbers are omitted, so 0 is explicit, such as "no limit"."""
    return _is_empty(value) and not isinstance(value, int)


def _is_empty(value: object) -> bool:
    """Return whether a value is a zero value, which selects the default. ``false`` is an explicit setting."""
    if isinstance(value, Mapping):
        return all(map(_is_empty, value.values()))
    return not isinstance(value, bool) and (value in _ZERO or str(value) == "0")


def _convert_cluster_dns(document: Object, config: ClusterConfiguration, out: ConversionBuilder) -> None:
    """Keep a custom DNS address. kubeadm and Talos both default to the tenth address of the service subnet."""
    servers = list(map(str, document.value["clusterDNS"]))
    subnets = [ip_network(normalize_subnet(item)) for item in config.service_subnet.split(",")]
    if set(servers) <= {str(subnet.network_address + 10) for subnet in subnets}:
        out.carry(document.location("clusterDNS"), ", ".join(servers), "is also Talos's default")
        return
    out.copy(document.location("clusterDNS"), ", ".join(servers), NODES, ("machine", "kubelet", "clusterDNS"), servers)


def _convert_cluster_domain(document: Object, config: ClusterConfiguration, out: ConversionBuilder) -> None:
    domain = document.value["clusterDomain"]
    if domain != config.dns_domain:
        message = f"differs from the cluster's DNS domain {config.dns_domain}"
        hint = "use the same domain in both, or waive this to use the cluster's"
        out.reject(document.location("clusterDomain"), domain, message, hint, "kubelet.clusterDomain")
    else:
        out.carry(document.location("clusterDomain"), domain, "network.dnsDomain in the stack file")


def _check_protected(document: Object, field: str, config: ClusterConfiguration, out: ConversionBuilder) -> None:
    """Reject a protected field whose value differs from the one that Talos enforces."""
    enforced = {
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": f"{config.certificates}/ca.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "protectKernelDefaults": True,
        "port": 10250,
        "rotateCertificates": True,
    }
    value = _without_zeros(document.value[field])
    shown = NOTHING if isinstance(value, Mapping) else value
    if value == enforced.get(field):
        out.carry(document.location(field), shown, "is also what Talos sets")
    else:
        message = f"differs from the value that Talos enforces, {json.dumps(enforced.get(field))}"
        hint = "check that nothing depends on it, then waive this"
        out.reject(document.location(field), shown, message, hint, f"kubelet.{field}")


def _without_zeros(value: Any) -> Any:
    if not isinstance(value, Mapping):
        return value
    return {key: _without_zeros(item) for key, item in value.items() if not _is_empty(item)}


def convert_pod_defaults(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Keep pods running as they do under kubeadm. Call this after the kubelet and the Nodes are converted."""
    location = existing.configuration.location()
    _disable_host_dns(existing, out)
    for why in _UNREAD:
        out.change(location, "", why)
    if not _kubelet_setting(out, "system-reserved", "systemReserved"):
        out.change(location, "", "Talos reserves CPU and memory (systemReserved), so a node fits slightly fewer pods")
    if _kubelet_setting(out, "rotate-server-certificates", "serverTLSBootstrap") in (True, "true"):
        why = "each Talos kubelet requests a serving certificate; approve it, or `kubectl logs` and metrics fail there"
        out.change(location, "", why)
    for node in kubeadm_node_objects(existing):
        _convert_max_pods(node, out)
        _report_resources(node, out)


def _disable_host_dns(existing: SourceCluster, out: ConversionBuilder) -> None:
    note = "CoreDNS keeps asking the nameservers. With Cilium's BPF host routing, it could not reach Talos's resolver."
    out.patch(POD_DEFAULTS, ("machine", "features", "hostDNS", "forwardKubeDNSToHost"), False, note)
    why = "CoreDNS on Talos nodes asks network.nameservers, and not Talos's own resolver (forwardKubeDNSToHost)"
    out.change(existing.configuration.location(), "", why)


def _kubelet_setting(out: ConversionBuilder, flag: str, field: str) -> object:
    """Return a setting that all Talos kubelets get, or None. A flag takes precedence."""
    kubelet = get(out.patches, NODES, *_KUBELET)
    return get(kubelet, "extraArgs", flag) or get(kubelet, "extraConfig", field)


def _convert_max_pods(node: Object, out: ConversionBuilder) -> None:
    """Take the limit from the Node's capacity, which also shows the effect of a flag or file on its machine."""
    actual = str(get(node.value, "status", "capacity", "pods"))
    if not actual.isdecimal() or actual == str(_kubelet_setting(out, "max-pods", "maxPods") or _DEFAULT_MAX_PODS):
        return
    path: tuple[str, ...] = (*_KUBELET, "extraArgs", "max-pods")
    value: str | int = actual
    if not get(out.patches, NODES, *path):
        path, value = (*_KUBELET, "extraConfig", "maxPods"), int(actual)
    out.copy(node.location("status", "capacity", "pods"), actual, node_patch(successor_name(node, out)), path, value)


def _report_resources(node: Object, out: ConversionBuilder) -> None:
    """Report huge pages and devices, which depend on the machine's kernel settings and drivers."""
    for name, amount in (get(node.value, "status", "capacity") or {}).items():
        if name not in _BUILT_IN_RESOURCES and str(amount) != "0":
            why = "pods that request this stay pending until a patch, an extension or a device plugin provides it"
            out.change(node.location("status", "capacity", name), amount, why)
