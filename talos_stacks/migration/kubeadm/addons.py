"""Convert the settings for kube-vip, the CNI, kube-proxy, CoreDNS and storage, which run already and must stay."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_network
from typing import Any

from talos_stacks.clients.kubernetes.addons import KubeVipSettings, read_kube_vip
from talos_stacks.findings import join_names
from talos_stacks.machineconfig.checks.boot_image import LONGHORN_EXTENSIONS
from talos_stacks.machineconfig.checks.kube_proxy import IPVS_MODULES
from talos_stacks.machineconfig.cilium import CONFIG_MAP
from talos_stacks.machineconfig.ingress import add_cilium_ports, default_cni_ports
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.configuration import ClusterConfiguration
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, NODES, ConversionBuilder
from talos_stacks.migration.kubeadm.objects import COREFILE, Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Commented
from talos_stacks.topology import Topology

LINK_HINT = "remove the variable, so that kube-vip uses the link of each node's default route"


@dataclass(frozen=True)
class KubeVip(KubeVipSettings):
    """One installation."""

    source: Object

    @property
    def is_static(self) -> bool:
        """Whether it disappears with the kubeadm machines. A DaemonSet also runs on the Talos nodes."""
        return self.source.kind == "Pod"

    @property
    def suits_talos_vip(self) -> bool:
        """Whether Talos can hold the API's address in the same way, with ARP."""
        try:
            IPv4Address(self.api_address)
        except ValueError:
            return False
        return not self.is_routed

    @property
    def is_needed_on_talos(self) -> bool:
        """Whether it is a DaemonSet, or has to become one."""
        if not self.is_static or self.serves_services:
            return True
        return bool(self.api_address) and not self.suits_talos_vip


def find_kube_vip(existing: SourceCluster) -> list[KubeVip]:
    """Return the installations. The static pods of several nodes count as one if they hold the same addresses."""
    found: dict[tuple[object, ...], KubeVip] = {}
    for index, item in enumerate((*existing.other_pods, *existing.all("DaemonSet"))):
        pod = get(item.value, "spec", "template") or item.value
        for settings in read_kube_vip(get(pod, "spec") or {}):
            instance = KubeVip(settings.variables, item)
            owner = None if instance.is_static else index
            found.setdefault((owner, instance.api_address, instance.serves_services), instance)
    return list(found.values())


def convert_kube_vip(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Let Talos take over the API's address from static pods. A DaemonSet keeps it."""
    for instance in find_kube_vip(existing):
        _convert_api_address(instance, out)
        if not instance.is_needed_on_talos:
            continue
        note = "kube-vip adds addresses to the nodes' links. The kubelet must not use them."
        out.stack["network"]["exactAddresses"] = Commented(True, (note,))
        for variable, link in instance.required_links.items():
            why = f"kube-vip exits on a Talos node that has no link with the name in {variable}; {LINK_HINT}"
            out.change(instance.source.location(), link, why)


def _convert_api_address(instance: KubeVip, out: ConversionBuilder) -> None:
    location, address = instance.source.location(), instance.api_address
    if not address:
        return
    if not instance.is_static:
        out.carry(location, address, "kube-vip also runs on the Talos nodes and keeps it, so leave out network.vip")
    elif instance.is_needed_on_talos:
        reason = "Talos can hold only an IPv4 address, with ARP, so kube-vip"
        if instance.serves_services:
            reason = "kube-vip also announces Services, so it"
        out.change(location, address, f"{reason} must become a DaemonSet, which keeps it; leave out network.vip")
    else:
        note = "kube-vip's address. Talos takes it over when the last kubeadm control plane node is removed."
        out.stack["network"]["vip"] = Commented(address, (note,))
        out.carry(location, address, "network.vip in the stack file")


LISTS: Mapping[str, Mapping[str, str]] = {
    "/apis/apps/v1/daemonsets": {},
    "/apis/crd.projectcalico.org/v1/ippools": {},
}
"""The API lists that identify the CNI in a running cluster: query parameters by path."""
_CILIUM, _FLANNEL, _CALICO = "cilium", "kube-flannel-ds", "calico-node"
_TARGET = "network.cniPorts in the stack file"
Path = tuple[str, ...]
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
LONGHORN_GUIDE = "docs/how-to/migrate-from-kubeadm.md#longhorn"
_EXTENSIONS = f"the extensions {join_names(LONGHORN_EXTENSIONS)}"
_VOLUME = "a data volume for its replicas"


def _convert_cni(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Set ``network.cniPorts`` for a known CNI. Without that key, a stack opens Cilium's default ports."""
    agents = {
        str((daemon_set.value.get("metadata") or {}).get("name")): daemon_set
        for daemon_set in existing.all("DaemonSet")
    }
    pools = existing.all("IPPool")
    if agent := agents.get(_CILIUM):
        _convert_cilium(agent, existing, out)
    elif agent := agents.get(_FLANNEL):
        out.stack["network"]["cniPorts"] = {"udp": [8472]}
        out.carry(agent.location(), "", _TARGET)
    elif (agent := agents.get(_CALICO)) and pools:
        out.stack["network"]["cniPorts"] = _calico_ports(pools)
        out.carry(agent.location(), "", f"{_TARGET}, derived from its IPPools")
    elif agent:
        why = "pass its IPPools, which show whether it uses IPIP or VXLAN, or set network.cniPorts yourself"
        out.change(agent.location(), "", why)


def _convert_cilium(agent: Object, existing: SourceCluster, out: ConversionBuilder) -> None:
    cilium, location = existing.cilium, agent.location()
    if cilium is None:
        why = f"pass the ConfigMap {CONFIG_MAP}, which shows its ports, or set network.cniPorts yourself"
        out.change(location, "", why)
        return
    defaults = default_cni_ports("none")
    ports = add_cilium_ports(defaults, cilium)
    if (ports.tcp, ports.udp) == (defaults.tcp, defaults.udp):
        out.carry(location, "", "its ports are open by default, without network.cniPorts")
    else:
        out.stack["network"]["cniPorts"] = {"tcp": list(ports.tcp), "udp": list(ports.udp)}
        out.carry(location, "", f"{_TARGET}, for {join_names(cilium.node_ports)}")
    if cilium.has_ipsec:
        out.change(location, "", "its IPsec needs ESP, which `firewall` and the stack's security groups block")
    if cilium.has_native_routing:
        out.change(location, "", "its native routing needs platform.routesPods on OpenStack")
    pod_subnets = []
    for text in existing.configuration.pod_subnet.split(","):
        with contextlib.suppress(ValueError):  # The conversion of the networks reports it.
            pod_subnets.append(ip_network(text.strip(), strict=False))
    if pools := cilium.pools_outside(pod_subnets):
        why = (
            f"its pods have addresses from {join_names(pools)}, which is not within podSubnet; if you use `firewall`,"
            " add that network to firewall.kubernetesApi and firewall.kubelet"
        )
        out.change(location, "", why)


def _calico_ports(pools: list[Object]) -> dict[str, Any]:
    """Return Calico's ports. BGP and Typha are needed with any encapsulation."""

    def is_enabled(mode: str) -> bool:
        return any((pool.value.get("spec") or {}).get(mode, "Never") != "Never" for pool in pools)

    udp = {"udp": [4789]} if is_enabled("vxlanMode") else {}
    return {"tcp": [179, 5473], **udp, **({"ipip": True} if is_enabled("ipipMode") else {})}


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


def _convert_kube_proxy(existing: SourceCluster, out: ConversionBuilder) -> None:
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
    later = "used once Talos manages kube-proxy"
    for path, value in _settings(document.value):
        location, text = document.location(*path), _flag_value(value)
        if path == ("mode",):
            out.copy(location, text, CONTROL_PLANES, ("cluster", "proxy", "mode"), value, remark=later)
            if value == "ipvs":
                note = "kube-proxy needs these modules, which Talos does not load by itself."
                out.patch(NODES, ("machine", "kernel", "modules"), [{"name": name} for name in IPVS_MODULES], note)
        elif path == ("clusterCIDR",) and _is_pod_subnet(text, config):
            out.carry(location, text, "network.podSubnets in the stack file")
        elif flag := _FLAGS.get(path):
            out.copy(location, text, CONTROL_PLANES, ("cluster", "proxy", "extraArgs", flag), text, remark=later)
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


def longhorn_managers(existing: SourceCluster) -> Iterator[Object]:
    return (item for item in existing.all("DaemonSet") if get(item.value, "metadata", "name") == "longhorn-manager")


def missing_for_longhorn(topology: Topology | None) -> list[str]:
    """Return what Longhorn needs and the stack lacks. Without a stack, that is everything."""
    if topology is None:
        return [_EXTENSIONS, _VOLUME]
    nodes = [node for node in topology.nodes if topology.allow_scheduling_on_control_planes or not node.is_controlplane]
    images = [image for image in map(topology.image_of, nodes) if image.has_known_contents]
    missing = []
    if not all(image.has(name) for image in images for name in LONGHORN_EXTENSIONS):
        missing.append(_EXTENSIONS)
    if nodes and not any(map(topology.platform.volumes_of, nodes)):
        missing.append(_VOLUME)
    return missing


def convert_storage(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Name what the user has to add to the stack file for Longhorn."""
    for manager in longhorn_managers(existing):
        out.change(
            manager.location(), "", f"Longhorn needs {join_names(missing_for_longhorn(None))} ({LONGHORN_GUIDE})"
        )


_COREFILE = """.:53 {
    errors
    health {
       lameduck 5s
    }
    ready
    kubernetes DOMAIN in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    prometheus :9153
    forward . /etc/resolv.conf {
       max_concurrent 1000
    }
    cache 30 {
       disable success DOMAIN
       disable denial DOMAIN
    }
    loop
    reload
    loadbalance
}"""
"""The Corefile from kubeadm's phase addons/dns. Before 1.32 it has no ``disable`` lines."""


def convert_addons(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Disable Talos's own add-ons where the cluster already has them."""
    network = out.stack.setdefault("network", {})
    network["cni"] = Commented("none", ("The existing CNI stays. Talos does not install another.",))
    note = "kubeadm's kube-proxy, if any, stays unchanged. To let Talos manage it, delete its DaemonSet first."
    network["kubeProxy"] = Commented(False, (note, "Services are then not updated until `up` has run with `true`."))
    _convert_cni(existing, out)
    _convert_kube_proxy(existing, out)
    _convert_dns(existing, out)


def _convert_dns(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Let Talos manage CoreDNS only if the Corefile is kubeadm's default, because a Kubernetes upgrade replaces it."""
    config, corefile = existing.configuration, existing.first(COREFILE)
    location = corefile.location() if corefile else config.location("dns")
    if not config.has_dns:
        location = config.location("dns", "disabled")
    elif corefile and corefile.value["text"].split() in _default_corefiles(config.dns_domain):
        out.change(
            location,
            "",
            "CoreDNS stays unchanged until you hand it over to Talos (docs/how-to/migrate-from-kubeadm.md#afterward)",
        )
        return
    note = "The existing CoreDNS stays. Otherwise Talos would replace the Corefile when it upgrades Kubernetes."
    out.patch(CONTROL_PLANES, ("cluster", "coreDNS", "disabled"), True, note)
    why = "was not provided and may be customized"
    if corefile or not config.has_dns:
        why = "is not kubeadm's default"
    out.change(location, "", f"the Corefile {why}, so you must upgrade CoreDNS yourself (cluster.coreDNS.disabled)")


def _default_corefiles(domain: str) -> tuple[list[str], ...]:
    text = _COREFILE.replace("DOMAIN", domain)
    older = [line for line in text.replace("cache 30 {", "cache 30").splitlines() if "disable" not in line]
    del older[older.index("    cache 30") + 1]  # the closing brace
    return text.split(), "\n".join(older).split()
