"""kube-proxy: kubeadm's stays as it is, and its settings are written down for the day on which Talos runs it."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.migration.kubeadm.configuration import ClusterConfiguration
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, Transcript
from talos_stacks.migration.kubeadm.source_cluster import Existing

Path = tuple[str, ...]
_FLAGS: Mapping[Path, str] = {
    ("bindAddress",): "bind-address",
    ("bindAddressHardFail",): "bind-address-hard-fail",
    ("clientConnection", "burst"): "kube-api-burst",
    ("clientConnection", "contentType"): "kube-api-content-type",
    ("clientConnection", "qps"): "kube-api-qps",
    ("clusterCIDR",): "cluster-cidr",
    ("configSyncPeriod",): "config-sync-period",
    ("conntrack", "maxPerCore"): "conntrack-max-per-core",
    ("conntrack", "min"): "conntrack-min",
    ("conntrack", "tcpBeLiberal"): "conntrack-tcp-be-liberal",
    ("conntrack", "tcpCloseWaitTimeout"): "conntrack-tcp-timeout-close-wait",
    ("conntrack", "tcpEstablishedTimeout"): "conntrack-tcp-timeout-established",
    ("conntrack", "udpStreamTimeout"): "conntrack-udp-timeout-stream",
    ("conntrack", "udpTimeout"): "conntrack-udp-timeout",
    ("detectLocal", "bridgeInterface"): "pod-bridge-interface",
    ("detectLocal", "interfaceNamePrefix"): "pod-interface-name-prefix",
    ("detectLocalMode",): "detect-local-mode",
    ("enableProfiling",): "profiling",
    ("featureGates",): "feature-gates",
    ("healthzBindAddress",): "healthz-bind-address",
    ("iptables", "localhostNodePorts"): "iptables-localhost-nodeports",
    ("iptables", "masqueradeAll"): "masquerade-all",
    ("iptables", "masqueradeBit"): "iptables-masquerade-bit",
    ("iptables", "minSyncPeriod"): "iptables-min-sync-period",
    ("iptables", "syncPeriod"): "iptables-sync-period",
    ("ipvs", "excludeCIDRs"): "ipvs-exclude-cidrs",
    ("ipvs", "minSyncPeriod"): "ipvs-min-sync-period",
    ("ipvs", "scheduler"): "ipvs-scheduler",
    ("ipvs", "strictARP"): "ipvs-strict-arp",
    ("ipvs", "syncPeriod"): "ipvs-sync-period",
    ("ipvs", "tcpFinTimeout"): "ipvs-tcpfin-timeout",
    ("ipvs", "tcpTimeout"): "ipvs-tcp-timeout",
    ("ipvs", "udpTimeout"): "ipvs-udp-timeout",
    ("logging", "format"): "logging-format",
    ("logging", "verbosity"): "v",
    ("metricsBindAddress",): "metrics-bind-address",
    ("nodePortAddresses",): "nodeport-addresses",
    ("oomScoreAdj",): "oom-score-adj",
    ("showHiddenMetricsForVersion",): "show-hidden-metrics-for-version",
}
"""Fields of KubeProxyConfiguration as arguments, which is how Talos's kube-proxy gets them."""
_KUBEADM: Mapping[Path, tuple[str, ...]] = {
    ("bindAddress",): ("0.0.0.0", "::"),  # noqa: S104 - it is read, and nothing listens there
    ("clientConnection", "kubeconfig"): ("/var/lib/kube-proxy/kubeconfig.conf",),
}
"""What kubeadm itself writes."""
_ZERO: tuple[object, ...] = ("", "0s", "0", 0, [], {})
_ZERO_COUNTS = frozenset(
    (
        *(("conntrack", name) for name in ("maxPerCore", "min", "tcpCloseWaitTimeout", "tcpEstablishedTimeout")),
        *(("iptables", "localhostNodePorts"), ("iptables", "masqueradeBit"), ("nftables", "masqueradeBit")),
        ("oomScoreAdj",),
    )
)
"""Fields that are null where they have their default: zero is a setting."""


def kube_proxy(existing: Existing, out: Transcript) -> None:
    """Find a place for every setting."""
    given, found = existing.configuration, existing.one("KubeProxyConfiguration")
    if not given.has_proxy:
        out.carry(given.place("proxy", "disabled"), True, "network.kubeProxy of the stack file")
    if found is None:
        return
    if not given.has_proxy:
        out.change(found.place(), "", "is left out: the cluster has no kube-proxy")
        return
    out.change(found.place(), "", "kube-proxy stays as it is, and none of Talos's own runs beside it")
    for path, value in _settings(found.value):
        place, shown = found.place(*path), _text(value)
        if path == ("mode",):
            out.patch(CONTROL_PLANES, ("cluster", "proxy", "mode"), value)
            out.carry(place, shown, "cluster.proxy.mode, for when Talos runs kube-proxy")
        elif path == ("clusterCIDR",) and _is_of_the_pods(shown, given):
            out.carry(place, shown, "network.podSubnets of the stack file")
        elif flag := _FLAGS.get(path):
            out.patch(CONTROL_PLANES, ("cluster", "proxy", "extraArgs", flag), shown)
            out.carry(place, shown, f"cluster.proxy.extraArgs.{flag}, for when Talos runs kube-proxy")
        else:
            out.change(place, shown, "ends when Talos runs kube-proxy, which has no argument for it")


def _settings(values: Mapping[str, Any], above: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield what is neither a default nor written by kubeadm itself."""
    for key, value in values.items():
        path = (*above, key)
        if path in (("kind",), ("apiVersion",), ("metadata",)) or value is None or value in _KUBEADM.get(path, ()):
            continue
        if isinstance(value, Mapping) and path not in _FLAGS:
            yield from _settings(value, path)
        elif value not in _ZERO or path in _ZERO_COUNTS:
            yield path, value


def _is_of_the_pods(subnets: str, given: ClusterConfiguration) -> bool:
    return subnets.replace(" ", "") == given.pod_subnet.replace(" ", "")


def _text(value: object) -> str:
    if isinstance(value, Mapping):
        return ",".join(f"{key}={_text(each)}" for key, each in value.items())
    if isinstance(value, list):
        return ",".join(map(_text, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
