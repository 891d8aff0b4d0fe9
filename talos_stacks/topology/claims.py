"""Find the names, addresses and machines that two stacks both claim."""

from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.findings import NOTHING, Finding, join_names, parse_path
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.topology import Topology


def duplicate_claims(ours: Topology, theirs: Topology) -> Iterator[Finding]:
    """Report what two stacks claim, at the keys of ``ours``. They are warnings, as networks may share a range."""
    stacks = f"both {ours.stack} and {theirs.stack}"
    if ours.name == theirs.name:
        yield Finding.at(("name",), ours.name, f"is the cluster name in {stacks}", "give each cluster its own name")
    message = f"used in {stacks}"
    taken = [address for addresses in _addresses(theirs).values() for address in addresses]
    for path, addresses in _addresses(ours).items():
        yield from _overlap(path, message, "change one of them, unless the networks are separate", addresses, taken)
    our_machines = PLATFORMS[ours.platform.kind].claims(ours)
    their_machines = PLATFORMS[theirs.platform.kind].claims(theirs)
    for path in sorted(our_machines.keys() & their_machines.keys()):
        yield from _overlap(path, message, "give each machine its own", our_machines[path], their_machines[path])


def _overlap(path: str, message: str, hint: str, ours: Sequence[str], theirs: Sequence[str]) -> Iterator[Finding]:
    if common := [value for value in ours if value in theirs]:
        yield Finding.at(parse_path(path), NOTHING, f"{join_names(common, limit=1)} {message}", hint)


def _addresses(topology: Topology) -> Mapping[str, Sequence[str]]:
    """Return a stack's addresses by key. Clusters can share a load balancer, so its port is part of the address."""
    nodes = [str(address) for node in topology.nodes for address in node.addresses]
    vips = [str(address) for address in topology.network.vips]
    access = topology.remote_access
    return {
        "nodes.address": nodes,
        "network.vip": vips,
        "endpoint": [] if str(topology.endpoint.address) in (*nodes, *vips) else _endpoint_addresses(topology),
        "remoteAccess.kubernetesUrl": [access.kubernetes_url.host_port.lower()] if access.kubernetes_url else [],
        "remoteAccess.talosEndpoints": [endpoint.host_port.lower() for endpoint in access.talos_endpoints],
    }


def _endpoint_addresses(topology: Topology) -> list[str]:
    """Return the endpoint, and its bare address if a program such as kube-vip may put that on a node."""
    floating = [str(topology.unexplained_endpoint)] if topology.unexplained_endpoint else []
    return [*floating, topology.endpoint.host_port.lower()]
