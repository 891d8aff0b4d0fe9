"""Compare Cilium's settings with a node's machine config and with the platform.

`check` passes the settings of the stack's own manifests, and `doctor` those of the running cluster.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from talos_stacks.core.sharing import once_per_object
from talos_stacks.findings import join_names
from talos_stacks.machineconfig.checks.firewall import readable_firewall
from talos_stacks.machineconfig.cilium.settings import CiliumSettings, Port
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet, address_span, network_span
from talos_stacks.machineconfig.ingress import Ingress, cni_ports_hint
from talos_stacks.topology import Topology

MANUAL = "docs/reference/networking.md#cilium"
_HOST_DNS = ("machine", "features", "hostDNS")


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
