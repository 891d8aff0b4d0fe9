"""Check that Calico traffic can pass between kubeadm and Talos nodes."""

from collections.abc import Iterator

from talos_stacks.migration.kubeadm.preflight.cilium import agents
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, stops, warns

_AGENT = "calico-node"


def ports(cluster: Cluster) -> Iterator[Problem]:
    """Find Calico agents whose traffic the stack's firewall or security groups would drop."""
    is_blocked = cluster.plan.opens_cilium_alone
    for agent in agents(cluster, _AGENT) if is_blocked is not False else ():
        message = "uses BGP, IPIP or VXLAN, but a stack's firewall and security groups open only Cilium's ports"
        cure = "set network.cniPorts in the stack file to Calico's ports: { tcp: [179, 5473], udp: [4789], ipip: true }"
        yield (stops if is_blocked else warns)(place_of(agent.read), message, cure, name_of(agent.read))
