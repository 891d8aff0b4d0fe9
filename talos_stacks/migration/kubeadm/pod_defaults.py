"""Turn off or report the defaults of Talos that change how an existing pod runs. ``kubelet`` handles seccomp.

Sources: controllers/k8s/kubelet_spec.go and pkg/kernel/kspp in Talos v1.14.0-rc.1.
"""

from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import NODES, POD_DEFAULTS, ConversionBuilder, node_patch
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, successor_name
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster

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
    out.patch(node_patch(successor_name(node, out)), path, value)
    out.carry(node.location("status", "capacity", "pods"), actual, ".".join(path))


def _report_resources(node: Object, out: ConversionBuilder) -> None:
    """Report huge pages and devices, which depend on the machine's kernel settings and drivers."""
    for name, amount in (get(node.value, "status", "capacity") or {}).items():
        if name not in _BUILT_IN_RESOURCES and str(amount) != "0":
            why = "pods that request this stay pending until a patch, an extension or a device plugin provides it"
            out.change(node.location("status", "capacity", name), amount, why)
