"""Recognize the subnets that a new cluster should not have, but with which an imported one already works.

Each predicate holds if all findings of one rule are of that sort. Such a cluster cannot change its subnets.
"""

from ipaddress import IPv4Network
from itertools import combinations

from talos_stacks.topology.addresses import overlap, unroutable_range
from talos_stacks.topology.topology import Topology

_CLASS_E = IPv4Network("240.0.0.0/4")
"""A reserved range that Linux routes like any other."""
_LAST_WITH_BITMAP_ALLOCATOR = 33
"""The last Kubernetes minor version that limits a service subnet to 2^20 addresses by default."""
_SERVICE_BITS = range(3, 65)
"""The numbers of host bits that later versions accept."""


def is_only_class_e(topology: Topology) -> bool:
    """Return whether the only unroutable ranges are pod or service subnets in 240.0.0.0/4."""
    network = topology.network
    zones = [subnet for zone in topology.zones.values() for subnet in zone.networks]
    inside = (*network.pod_subnets, *network.service_subnets)
    if any(overlap(one, other) for one, other in combinations(inside, 2)):
        return False  # the rule for overlaps leaves unroutable ranges to this one
    others = [subnet for subnet in inside if subnet.network_address not in _CLASS_E]
    return topology.is_imported and not any(map(unroutable_range, (*network.nodes, *zones, *others)))


def is_only_unused_overlap(topology: Topology) -> bool:
    """Return whether pod and service subnets overlap only wider node networks, in a part without a node or gateway.

    Their routes are more specific, and Talos compares only a node's own addresses with them.
    """
    network = topology.network
    inside = (*network.pod_subnets, *network.service_subnets)
    for group in (network.nodes, inside):
        if any(overlap(one, other) for one, other in combinations(group, 2)):
            return False
    used = [*network.vips, *network.gateways]
    for node in topology.nodes:
        used += node.addresses
    for subnet in inside:
        if any(address in subnet for address in used):
            return False
        if any(overlap(own, subnet) and own.prefixlen >= subnet.prefixlen for own in network.nodes):
            return False
    return topology.is_imported


def has_one_subnet_per_family(topology: Topology) -> bool:
    """Return whether neither pods nor services have two subnets of one IP family, and kube-apiserver can start.

    That needs an address in the family of the first service subnet.
    """
    family = topology.network.service_subnets[0].version
    for node in topology.controlplanes:
        if all(address.version != family for address in node.addresses):
            return False
    lists = (topology.network.pod_subnets, topology.network.service_subnets)
    return topology.is_imported and all(len({subnet.version for subnet in own}) == len(own) for own in lists)


def can_allocate_services(topology: Topology) -> bool:
    """Return whether the cluster's kube-apiserver accepts its service subnets."""
    is_unlimited = topology.versions.kubernetes.contract.after(_LAST_WITH_BITMAP_ALLOCATOR)
    bits = [subnet.max_prefixlen - subnet.prefixlen for subnet in topology.network.service_subnets]
    return topology.is_imported and is_unlimited and all(count in _SERVICE_BITS for count in bits)
