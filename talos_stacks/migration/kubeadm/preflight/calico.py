"""Calico: pods on nodes of both kinds reach each other."""

from collections.abc import Iterator

from talos_stacks.migration.kubeadm.preflight.cilium import agents
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, stops, warns

_AGENT = "calico-node"


def ports(cluster: Cluster) -> Iterator[Problem]:
    """Find agents whose packets the firewall or the security groups of the stack would drop."""
    is_shut = cluster.plan.opens_cilium_alone
    for each in agents(cluster, _AGENT) if is_shut is not False else ():
        message = "connects pods by BGP, IPIP or VXLAN, and firewall and security groups of a stack open Cilium's ports"
        cure = (
            "set network.cniPorts in the stack file to the ones it uses: { tcp: [179, 5473], udp: [4789], ipip: true }"
        )
        yield (stops if is_shut else warns)(place_of(each.read), message, cure, name_of(each.read))
