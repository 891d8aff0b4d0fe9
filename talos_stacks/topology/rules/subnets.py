"""Pod and service subnets: families, order and sizes that Kubernetes takes."""

from collections.abc import Iterable, Iterator

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.topology import Topology

# kube-apiserver refuses service ranges with more host bits, and ranges with fewer than eight addresses.
_SERVICE_BITS = range(3, 21)


def nodes_have_the_pods_families(topology: Topology) -> Iterator[Finding]:
    """Pods of two nodes reach each other by the nodes' own addresses, which may be of one family alone."""
    if any(len(node.addresses) > 1 for node in topology.nodes):
        return
    own = f"IPv{topology.family}"
    carrier = "flannel carries none" if topology.network.cni == "flannel" else "not every CNI carries it"
    for index, subnet in enumerate(topology.network.pod_subnets):
        if subnet.version != topology.family:
            its = f"IPv{subnet.version}"
            message = f"is {its}, and the nodes have {own} addresses alone, over which {carrier}"
            cure = f"give the nodes {its} addresses too, leave {its} out, or take a CNI that carries it over {own}"
            yield Finding.at(("network", "podSubnets", index), subnet, message, cure)


def families_match(topology: Topology) -> Iterator[Finding]:
    """Pods and services have the family of the nodes' first addresses, and after it the other one or none."""
    given = {"podSubnets": topology.network.pod_subnets, "serviceSubnets": topology.network.service_subnets}
    families = {key: [subnet.version for subnet in subnets] for key, subnets in given.items()}
    first, second = (4, 6) if topology.family == 4 else (6, 4)
    cure = f"give one IPv{first} network, or one of IPv{first} and one of IPv{second} after it"
    for key, versions in families.items():
        listed = ", ".join(map(str, given[key]))
        twice = next((version for version in versions if versions.count(version) > 1), None)
        if twice is not None:
            message = f"has {listed}, which is more than one network of IPv{twice}"
            yield Finding.at(("network", key), NOTHING, message, cure)
        elif versions not in ([first], [first, second]):
            message = f"has {listed}, and the nodes' first addresses are IPv{first}"
            yield Finding.at(("network", key), NOTHING, message, cure)
    pods, services = (sorted(set(versions)) for versions in families.values())
    if len(pods) != len(services):  # where both begin with the first family, there is no other way to differ
        message = f"has {_named(services)}, and podSubnets has {_named(pods)}"
        yield Finding.at(("network", "serviceSubnets"), NOTHING, message, "give both the same families")


def _named(families: Iterable[int]) -> str:
    return " and ".join(f"IPv{version}" for version in families)


def service_subnets_have_a_size(topology: Topology) -> Iterator[Finding]:
    """A service subnet has 8 to 2^20 addresses: IPv4 /12 to /29, IPv6 /108 to /125."""
    for index, subnet in enumerate(topology.network.service_subnets):
        bits = subnet.max_prefixlen - subnet.prefixlen
        longest, shortest = (subnet.max_prefixlen - bound for bound in (_SERVICE_BITS[0], _SERVICE_BITS[-1]))
        if bits not in _SERVICE_BITS:
            size = "large" if bits > _SERVICE_BITS[-1] else "small"
            cure = f"give it a prefix length from /{shortest} to /{longest}"
            loc: Path = ("network", "serviceSubnets", index)
            yield Finding.at(loc, subnet, f"is too {size} for kube-apiserver", cure)
