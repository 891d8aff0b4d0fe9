"""Convert kube-proxy's settings. kubeadm's DaemonSet stays, so they apply only once Talos manages kube-proxy."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.migration.kubeadm.configuration import ClusterConfiguration
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster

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
"""The flag for each KubeProxyConfiguration field. Talos configures kube-proxy with flags."""
_KUBEADM_DEFAULTS: Mapping[Path, tuple[str, ...]] = {
    ("bindAddress",): ("0.0.0.0", "::"),  # noqa: S104 - only compared, never bound
    ("clientConnection", "kubeconfig"): ("/var/lib/kube-proxy/kubeconfig.conf",),
}
"""The values that kubeadm sets by default."""
_ZERO: tuple[object, ...] = ("", "0s", "0", 0, [], {})
_NULLABLE = frozenset(
    (
        *(("conntrack", name) for name in ("maxPerCore", "min", "tcpCloseWaitTimeout", "tcpEstablishedTimeout")),
        *(("iptables", "localhostNodePorts"), ("iptables", "masqueradeBit"), ("nftables", "masqueradeBit")),
        ("oomScoreAdj",),
    )
)
"""Fields whose default is null, so that zero is an explicit setting."""


def convert_kube_proxy(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Convert each kube-proxy setting, or report that it is dropped."""
    config, document = existing.configuration, existing.first("KubeProxyConfiguration")
    if not config.has_proxy:
        out.carry(config.location("proxy", "disabled"), True, "network.kubeProxy in the stack file")
    if document is None:
        return
    if not config.has_proxy:
        out.change(document.location(), "", "dropped because the cluster has no kube-proxy")
        return
    why = "the existing kube-proxy stays and keeps its version in later upgrades, until you hand it over to Talos"
    out.change(document.location(), "", why)
    for path, value in _settings(document.value):
        location, text = document.location(*path), _flag_value(value)
        if path == ("mode",):
            out.patch(CONTROL_PLANES, ("cluster", "proxy", "mode"), value)
            out.carry(location, text, "cluster.proxy.mode, used once Talos manages kube-proxy")
        elif path == ("clusterCIDR",) and _is_pod_subnet(text, config):
            out.carry(location, text, "network.podSubnets in the stack file")
        elif flag := _FLAGS.get(path):
            out.patch(CONTROL_PLANES, ("cluster", "proxy", "extraArgs", flag), text)
            out.carry(location, text, f"cluster.proxy.extraArgs.{flag}, used once Talos manages kube-proxy")
        else:
            out.change(location, text, "dropped once Talos manages kube-proxy, because it has no flag")


def _settings(values: Mapping[str, Any], parent: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield the settings that differ from the defaults of kube-proxy and kubeadm."""
    for key, value in values.items():
        path = (*parent, key)
        if (
            path in (("kind",), ("apiVersion",), ("metadata",))
            or value is None
            or value in _KUBEADM_DEFAULTS.get(path, ())
        ):
            continue
        if isinstance(value, Mapping) and path not in _FLAGS:
            yield from _settings(value, path)
        elif value not in _ZERO or path in _NULLABLE:
            yield path, value


def _is_pod_subnet(subnets: str, config: ClusterConfiguration) -> bool:
    return subnets.replace(" ", "") == config.pod_subnet.replace(" ", "")


def _flag_value(value: object) -> str:
    if isinstance(value, Mapping):
        return ",".join(f"{key}={_flag_value(item)}" for key, item in value.items())
    if isinstance(value, list):
        return ",".join(map(_flag_value, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
