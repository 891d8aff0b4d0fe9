"""Rules for the addresses at which an operator reaches the cluster."""

from collections.abc import Iterator

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.findings import Finding
from talos_stacks.topology.topology import Topology

_ENDPOINTS = ("remoteAccess", "talosEndpoints")


def check_talos_endpoints(topology: Topology) -> Iterator[Finding]:
    """Reject a Talos endpoint that is a worker, a retiring node or the VIP."""
    problems = dict.fromkeys(topology.network.vips, "is the VIP, which is gone when etcd needs a repair")
    for node in topology.nodes:
        if not node.is_controlplane:
            problems |= dict.fromkeys(node.addresses, f"is the worker {node.name}, and workers do not proxy")
        elif node.retire:
            problems |= dict.fromkeys(node.addresses, f"is {node.name}, which is retiring")
    for index, endpoint in enumerate(topology.remote_access.talos_endpoints):
        if endpoint.address and endpoint.port == TALOS_API_PORT and (problem := problems.get(endpoint.address)):
            yield Finding.at((*_ENDPOINTS, index), str(endpoint), problem, "list control plane nodes that stay")


def check_no_other_route(topology: Topology) -> Iterator[Finding]:
    """Reject `remoteAccess` together with gateway port forwards, or during a kubeadm migration."""
    access = topology.remote_access
    first = next(iter(access.talos_endpoints), access.kubernetes_url)
    path = (*_ENDPOINTS, 0) if access.talos_endpoints else ("remoteAccess", "kubernetesUrl")
    if first and topology.platform.port_forward_mode:
        message = "conflicts with platform.talosApi, which forwards a port to every node"
        yield Finding.at(path, str(first), message, "remove remoteAccess or platform.talosApi")
    elif first and topology.kubeadm:
        hint = "remove remoteAccess until the migration is finished, and run from a host that reaches every machine"
        yield Finding.at(path, str(first), "does not lead to the machines of the kubeadm cluster", hint)
