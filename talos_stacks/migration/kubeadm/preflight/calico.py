"""Check that Calico traffic can pass between kubeadm and Talos nodes."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.migration.kubeadm.preflight.cilium import agents
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import blocker, warning

_AGENT = "calico-node"


def check_ports(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Calico agents whose traffic the stack's firewall or security groups would drop."""
    is_blocked = cluster.plan.opens_only_cilium_ports
    for agent in agents(cluster, _AGENT) if is_blocked is not False else ():
        message = "uses BGP, IPIP or VXLAN, but a stack's firewall and security groups open only Cilium's ports"
        hint = "set network.cniPorts in the stack file to Calico's ports: { tcp: [179, 5473], udp: [4789], ipip: true }"
        yield (blocker if is_blocked else warning)(location_of(agent.source), message, hint, name_of(agent.source))
