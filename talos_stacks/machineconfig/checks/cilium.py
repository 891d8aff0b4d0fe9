"""Check the settings of a Cilium that the stack's own charts, manifests or patches install."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.cilium_mismatches import CiliumOnNode, Mismatch
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.pod_network import cilium_part, network_parts

PORTS, POD_NETWORK, DNS = "cilium-ports", "cilium-pod-network", "cilium-dns"
Comparison = Callable[[CiliumOnNode], Iterator[Mismatch]]
COMPARISONS: dict[str, Comparison] = {
    PORTS: CiliumOnNode.find_blocked_traffic,
    POD_NETWORK: CiliumOnNode.find_unroutable_pods,
    DNS: CiliumOnNode.find_unreachable_resolver,
}
"""By check id. `doctor` runs them with the settings of the running cluster."""


def check_ports(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject rules that block the traffic between nodes that Cilium needs, and warn about its other ports."""
    return _compare(finals, COMPARISONS[PORTS])


def check_pod_network(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Warn when Cilium's pod addresses or its native routing do not fit the stack's pod subnets or its platform."""
    return _compare(finals, COMPARISONS[POD_NETWORK])


def check_dns(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Warn when Cilium's BPF host routing keeps CoreDNS from Talos's resolver."""
    return _compare(finals, COMPARISONS[DNS])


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
