"""Check that one CNI and one service proxy run in the cluster, and that Cilium's settings suit the nodes.

`check` passes the settings of the stack's own manifests, and `doctor` those of the running cluster.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.core.trees import once_per_object
from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.checks.firewall import readable_firewall
from talos_stacks.machineconfig.cilium import CiliumSettings, Port
from talos_stacks.machineconfig.cilium_version import describe_upgrade
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet, address_span, network_span
from talos_stacks.machineconfig.ingress import Ingress, cni_ports_hint, is_cni_change_waived
from talos_stacks.machineconfig.pod_network import FLANNEL, KUBE_PROXY, cilium_part, network_parts
from talos_stacks.machinery.releases.talos_features import uses_linux_7
from talos_stacks.topology import Topology

MANUAL = "docs/how-to/networking.md#cilium"
_HOST_DNS = ("machine", "features", "hostDNS")
PORTS, POD_NETWORK, DNS = "cilium-ports", "cilium-pod-network", "cilium-dns"
_SECOND_CNI_MANUAL = "docs/reference/changes.md#changes-of-the-pod-network"


@dataclass(frozen=True)
class Mismatch:
    """A setting of Cilium that does not work in this stack, and the fix."""

    message: str
    hint: str
    is_optional: bool = False
    """Whether only a feature fails that the cluster may not use."""


@dataclass(frozen=True)
class CiliumOnNode:
    """Cilium's settings on one node. ``planned`` are those in the stack's manifests, which its rules follow."""

    cilium: CiliumSettings
    final: FinalConfig
    planned: CiliumSettings | None

    def find_blocked_traffic(self) -> Iterator[Mismatch]:
        """Yield the traffic that Cilium needs, and that the firewall or the security groups drop."""
        if len(self.final.topology.nodes) > 1:
            yield from self._find_blocked_between_nodes()
        if firewall := readable_firewall(self.final):
            yield from (replace(mismatch, is_optional=True) for mismatch in self._find_blocked_clients(firewall))

    def find_unroutable_pods(self) -> Iterator[Mismatch]:
        """Yield the differences between Cilium's pod network and that of Talos and the platform."""
        cilium, topology = self.cilium, self.final.topology
        pod_subnets = topology.network.pod_subnets
        if pools := cilium.pools_outside(pod_subnets):
            yield Mismatch(
                f"Cilium gives pods addresses from {join_names(pools)}, but Talos and its firewall know only"
                f" {join_names(pod_subnets)} as pods",
                f"set `ipam.mode: kubernetes` in Cilium's values; if its pods already run, see {MANUAL}",
            )
        if not cilium.has_native_routing or cilium.is_chained or len(topology.nodes) == 1:
            return
        for network in cilium.masqueraded_between_nodes(pod_subnets):
            yield Mismatch(
                f"Cilium masquerades the traffic between pods, because its native routing CIDR lacks {network}",
                f"set `ipv{network.version}NativeRoutingCIDR: {network}` in Cilium's values",
            )
        if not cilium.distributes_routes:
            yield Mismatch(
                "Cilium has native routing, but gives no node a route to the pods of the others",
                "set `autoDirectNodeRoutes: true` in Cilium's values, or waive this if your routers have the routes",
            )
        if topology.platform.drops_pod_addresses:
            yield Mismatch(
                "Cilium has native routing, but OpenStack's port security drops packets with the addresses of pods",
                "set `platform.routesPods: true`",
            )

    def find_unreachable_resolver(self) -> Iterator[Mismatch]:
        """Yield a mismatch if CoreDNS forwards to Talos's resolver. Source: k8s-install-talos-linux.rst in Cilium."""
        is_forwarded = self.final.find(*_HOST_DNS, "enabled") and self.final.find(*_HOST_DNS, "forwardKubeDNSToHost")
        if is_forwarded and self.cilium.has_bpf_host_routing:
            yield Mismatch(
                "with Cilium's BPF host routing, which `bpf.masquerade` turns on, CoreDNS cannot reach Talos's"
                " resolver, so pods resolve no external names",
                "set `bpf.hostLegacyRouting: true` in Cilium's values, or turn off forwardKubeDNSToHost in a patch",
            )

    def _find_blocked_between_nodes(self) -> Iterator[Mismatch]:
        cilium, topology = self.cilium, self.final.topology
        has_groups = topology.platform.has_security_groups
        has_kubespan = self.final.find("machine", "network", "kubespan", "enabled")  # Its traffic bypasses the rules.
        firewall = None if has_kubespan else readable_firewall(self.final)
        unopened = Ingress(topology, self.final.node, self.planned).closed_ports(cilium) if has_groups else []
        closed = [port for port in cilium.node_ports if port in unopened or self._is_closed(port, firewall)]
        if closed:
            hint = "allow that from the node networks in a NetworkRuleConfig"
            if topology.firewall or has_groups:
                hint = cni_ports_hint(topology.network, cilium)
            yield Mismatch(f"Cilium needs {join_names(closed)} between the nodes, but that traffic is blocked", hint)
        lacks_esp_rule = has_groups and not (self.planned and self.planned.has_ipsec)
        if cilium.has_ipsec and (lacks_esp_rule or (firewall and firewall.blocks)):
            yield Mismatch(
                "Cilium's IPsec needs ESP between the nodes, which is blocked, and which no port can open",
                "set `encryption.type: wireguard` in Cilium's values",
            )

    def _is_closed(self, port: Port, firewall: RuleSet | None) -> bool:
        if firewall is None:
            return False
        blocked = _blocked_nodes(firewall, self.final.topology, port=port)
        return any(name != self.final.node.name for name in blocked)

    def _find_blocked_clients(self, firewall: RuleSet) -> Iterator[Mismatch]:
        cilium = self.cilium
        pods = network_span(str(self.final.topology.network.pod_subnets[0]))
        for name, purpose, ports in (
            ("hubble", "Hubble", [cilium.hubble_port] if cilium.hubble_port else []),
            ("cilium-metrics", "Cilium's metrics", list(cilium.metrics_ports)),
        ):
            if not all(firewall.accepts(pods, port, "tcp") for port in ports):
                yield Mismatch(f"the firewall keeps pods from {purpose}", self._workload_hint(name, f"tcp: {ports}"))
        if firewall.blocks and cilium.proxy_ports and not firewall.rules_for(cilium.proxy_ports, "tcp"):
            yield Mismatch(
                "the firewall blocks the clients of Cilium's Ingress and Gateway, unlike those of other Services",
                self._workload_hint("ingress", f"tcp: {list(cilium.proxy_ports)}, sources: [CLIENT-NETWORK]"),
            )

    def _workload_hint(self, name: str, entry: str) -> str:
        if self.final.topology.firewall:
            return f"add `{name}: {{ {entry} }}` to firewall.workloads"
        return f"add a NetworkRuleConfig for that traffic ({entry})"


@once_per_object
def _blocked_nodes(firewall: RuleSet, topology: Topology, *, port: Port) -> list[str]:
    spans = ((node.name, address_span(node.address)) for node in topology.nodes)
    return [name for name, span in spans if not firewall.accepts(span, port.number, port.protocol)]


Comparison = Callable[[CiliumOnNode], Iterator[Mismatch]]
COMPARISONS: dict[str, Comparison] = {
    PORTS: CiliumOnNode.find_blocked_traffic,
    POD_NETWORK: CiliumOnNode.find_unroutable_pods,
    DNS: CiliumOnNode.find_unreachable_resolver,
}
"""By check id. `doctor` runs them with the settings of the running cluster."""


def check_cilium_ports(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject rules that block the traffic between nodes that Cilium needs, and warn about its other ports."""
    return _compare(finals, COMPARISONS[PORTS])


def check_cilium_pod_network(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Warn when Cilium's pod addresses or its native routing do not fit the stack's pod subnets or its platform."""
    return _compare(finals, COMPARISONS[POD_NETWORK])


def check_cilium_dns(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Warn when Cilium's BPF host routing keeps CoreDNS from Talos's resolver."""
    return _compare(finals, COMPARISONS[DNS])


def check_cilium_version(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject a Cilium whose agent cannot start on the kernel of a node's Talos version.

    The message has no version, so that a cluster that already has the fault can take each step of its repair.
    """
    names = tuple(final.node.name for final in finals if uses_linux_7(final.talos))
    source = next((final for final in finals if final.node.is_controlplane), None)
    if source is None or not names:
        return
    for part in network_parts(source.configuration):
        if part.broken_cilium:
            message = f"Cilium's agent cannot start on Talos {uses_linux_7.contract} and later, so pods get no network"
            hint = f"{describe_upgrade(part.broken_cilium)}; in a running cluster, deploy that before you upgrade Talos"
            finding = source.finding(message, hint, path=part.path)
            yield replace(finding, location=replace(finding.location, nodes=names))


def check_service_proxy(final: FinalConfig) -> Iterator[Finding]:
    """Reject turning kube-proxy off if Cilium does not replace it."""
    # A cluster that ran before the stack may have a kube-proxy of its own.
    if not final.node.is_controlplane or final.topology.is_taken_over or final.topology.kubeadm:
        return
    part = cilium_part(final.configuration)
    if part and not any(other.service_proxy for other in network_parts(final.configuration)):
        message = "kube-proxy is off, and Cilium does not replace it, so Services do not work on the nodes"
        hint = "set `kubeProxyReplacement: true` in Cilium's values, or `network.kubeProxy: true`"
        yield final.finding(message, hint, path=part.path)


def _compare(finals: Sequence[FinalConfig], comparison: Comparison) -> Iterator[Finding]:
    """Only control planes have the manifest, so a worker's finding gets its location from one of them."""
    for source in finals:
        part = cilium_part(source.configuration) if source.node.is_controlplane else None
        if part is None or part.cilium is None:
            continue
        for final in finals:
            for mismatch in comparison(CiliumOnNode(part.cilium, final, part.cilium)):
                finding = source.finding(mismatch.message, mismatch.hint, path=part.path)
                location = replace(finding.location, nodes=(final.node.name,))
                yield replace(finding, location=location, is_guess=mismatch.is_optional)
        return


def check_second_cni(final: FinalConfig) -> Iterator[Finding]:
    """Reject a second CNI unless `cni-change` is waived, and warn about two service proxies."""
    if not final.node.is_controlplane:
        return
    cni, service_proxy = "", ""
    for part in network_parts(final.configuration):
        cni, service_proxy = cni or part.cni, service_proxy or part.service_proxy
        if part.cni not in ("", cni):
            message = f"installs {part.cni} beside {cni}, and pods of different CNIs may not reach each other"
            fix = "set `network.cni: none`" if cni == FLANNEL else "remove one of them"
            finding = final.finding(message, f"{fix} ({_SECOND_CNI_MANUAL})", path=part.path)
            yield replace(finding, is_guess=is_cni_change_waived(final.topology))
        if part.service_proxy not in ("", service_proxy):
            message = f"runs {part.service_proxy} beside {service_proxy}, so both forward the traffic of Services"
            fix = "set `network.kubeProxy: false`" if service_proxy == KUBE_PROXY else "remove one of them"
            yield replace(final.finding(message, f"{fix} ({_SECOND_CNI_MANUAL})", path=part.path), is_guess=True)
