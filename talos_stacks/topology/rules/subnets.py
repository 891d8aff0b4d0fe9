"""Validation rules for the IP families, order and sizes of the pod and service subnets."""

from collections.abc import Iterable, Iterator

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.topology import Topology

# kube-apiserver rejects service ranges with more than 20 host bits, or with fewer than eight addresses.
_SERVICE_BITS = range(3, 21)


def check_pod_families_on_nodes(topology: Topology) -> Iterator[Finding]:
    """Warn about a pod subnet of an IP family that nodes lack, because pod traffic crosses the node addresses."""
    if any(len(node.addresses) > 1 for node in topology.nodes):
        return
    node_family = f"IPv{topology.family}"
    support = "Flannel cannot" if topology.network.cni == "flannel" else "not every CNI can"
    for index, subnet in enumerate(topology.network.pod_subnets):
        if subnet.version != topology.family:
            pod_family = f"IPv{subnet.version}"
            message = f"is {pod_family}, but the nodes have only {node_family}, over which {support} carry it"
            hint = f"give the nodes {pod_family} addresses, remove the {pod_family} subnets, or use a CNI that can"
            yield Finding.at(("network", "podSubnets", index), subnet, message, hint)


def check_subnet_families(topology: Topology) -> Iterator[Finding]:
    """Require pod and service subnets to start with the nodes' primary IP family, and to have the same families."""
    subnets_by_key = {"podSubnets": topology.network.pod_subnets, "serviceSubnets": topology.network.service_subnets}
    families = {key: [subnet.version for subnet in subnets] for key, subnets in subnets_by_key.items()}
    first, second = (4, 6) if topology.family == 4 else (6, 4)
    hint = f"use one IPv{first} network, optionally followed by one IPv{second} network"
    for key, versions in families.items():
        listed = ", ".join(map(str, subnets_by_key[key]))
        repeated = next((version for version in versions if versions.count(version) > 1), None)
        if repeated is not None:
            message = f"has more than one IPv{repeated} network: {listed}"
            yield Finding.at(("network", key), NOTHING, message, hint)
        elif versions not in ([first], [first, second]):
            message = f"has {listed}, but the nodes' first addresses are IPv{first}"
            yield Finding.at(("network", key), NOTHING, message, hint)
    pods, services = (sorted(set(versions)) for versions in families.values())
    if len(pods) != len(services):  # both start with the primary family, so only their lengths can differ
        message = f"has {_family_names(services)}, but podSubnets has {_family_names(pods)}"
        yield Finding.at(("network", "serviceSubnets"), NOTHING, message, "use the same IP families in both")


def _family_names(families: Iterable[int]) -> str:
    return " and ".join(f"IPv{version}" for version in families)


def check_service_subnet_size(topology: Topology) -> Iterator[Finding]:
    """Require a service subnet to have 8 to 2^20 addresses: /12 to /29 for IPv4, and /108 to /125 for IPv6."""
    for index, subnet in enumerate(topology.network.service_subnets):
        bits = subnet.max_prefixlen - subnet.prefixlen
        longest, shortest = (subnet.max_prefixlen - bound for bound in (_SERVICE_BITS[0], _SERVICE_BITS[-1]))
        if bits not in _SERVICE_BITS:
            size = "large" if bits > _SERVICE_BITS[-1] else "small"
            hint = f"use a prefix length from /{shortest} to /{longest}"
            loc: Path = ("network", "serviceSubnets", index)
            yield Finding.at(loc, subnet, f"is too {size} for kube-apiserver", hint)
