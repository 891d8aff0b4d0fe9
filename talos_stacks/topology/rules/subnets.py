"""Validation rules for IP families, and for the order and sizes of the pod and service subnets.

Each predicate holds if all findings of one rule are of that sort. Such a cluster cannot change its subnets.
"""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Network
from itertools import combinations

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.machinery.releases.talos_features import has_vip_documents
from talos_stacks.topology.addresses import overlap, unroutable_range
from talos_stacks.topology.kubeadm import machine_address_path
from talos_stacks.topology.rules.network import node_addresses
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyAddress, AnyNetwork

# kube-apiserver rejects service ranges with more than 20 host bits, or with fewer than eight addresses.
_SERVICE_BITS = range(3, 21)

_CLASS_E = IPv4Network("240.0.0.0/4")
"""A reserved range that Linux routes like any other."""
_LAST_WITH_BITMAP_ALLOCATOR = 33
"""The last Kubernetes minor version that limits a service subnet to 2^20 addresses by default."""
_IMPORTED_SERVICE_BITS = range(3, 65)
"""The numbers of host bits that later versions accept."""


def check_primary_family(topology: Topology) -> Iterator[Finding]:
    """Require one primary IP family, because kube-apiserver's address must match the first service subnet's family."""
    first = (topology.kubeadm or topology).nodes[0]
    also = (machine_address_path(0),) if topology.kubeadm else ()
    for index, node in enumerate(topology.nodes):
        if node.address.version != first.address.version:
            message = (
                f"is IPv{node.address.version}, but the first address of {first.name} is IPv{first.address.version}"
            )
            hint = f"list an IPv{first.address.version} address first"
            yield Finding.at(("nodes", index, "address"), node.address, message, hint, also)


def check_vip_family(topology: Topology) -> Iterator[Finding]:
    """Require the first VIP to have the primary IP family, because it is the default endpoint."""
    vip, family = topology.network.vip, topology.family
    if vip is not None and vip.version != family:
        message = f"is IPv{vip.version}, but the nodes' first addresses are IPv{family}"
        yield Finding.at(("network", "vip"), vip, message, f"list an IPv{family} VIP first")


def check_gateway_family(topology: Topology) -> Iterator[Finding]:
    """Reject an IPv6-only gateway for IPv4 nodes, because only IPv6 has router advertisements."""
    for loc, site in topology.sites:
        gateways = (*site.gateways, *topology.network.gateways)
        if topology.family == 4 and site.gateways and all(gateway.version == 6 for gateway in gateways):
            message = "is IPv6, but the nodes' first addresses are IPv4"
            yield Finding.at((*loc, "gateway"), site.gateways[0], message, "list an IPv4 gateway first")


def check_dual_stack_nodes(topology: Topology) -> Iterator[Finding]:
    """Reject a single-stack node among dual-stack nodes and pods, because its pods would be partly unreachable."""
    dual_stack = next((node for node in topology.nodes if len(node.addresses) > 1), None)
    if dual_stack is None or all(subnet.version == topology.family for subnet in topology.network.pod_subnets):
        return
    second = dual_stack.addresses[1].version
    for index, node in enumerate(topology.nodes):
        if len(node.addresses) == 1:
            message = f"is the only address of {node.name}, but {dual_stack.name} and the pods also have IPv{second}"
            hint = f"add an IPv{second} address after it, or remove IPv{second} from podSubnets and serviceSubnets"
            yield Finding.at(("nodes", index, "address"), node.address, message, hint)


def check_platform_ipv6_support(topology: Topology) -> Iterator[Finding]:
    """Reject IPv6 node addresses on platforms where only IPv4 is supported."""
    if topology.platform.gives_ipv6:
        return
    message = f"is IPv6, but only IPv4 is supported for nodes on {topology.platform.kind}"
    for index, network in enumerate(topology.network.nodes):
        if network.version == 6:
            yield Finding.at(("network", "nodes", index), network, message, _ipv4_hint(topology.network.nodes))
    for path, address, node in node_addresses(topology):
        if address.version == 6:
            yield Finding.at(path, address, message, _ipv4_hint(node.addresses))


def _ipv4_hint(values: Iterable[AnyAddress | AnyNetwork]) -> str:
    return "remove it" if any(value.version == 4 for value in values) else "use IPv4"


def check_second_vip(topology: Topology) -> Iterator[Finding]:
    """Reject a second VIP on Talos versions that support only one per interface."""
    talos = topology.versions.talos
    if len(topology.network.vips) > 1 and not has_vip_documents(talos):
        message = f"is a second VIP, but Talos {talos} supports only one per interface"
        hint = f"remove it, or upgrade to Talos {has_vip_documents.contract}"
        yield Finding.at(("network", "vip"), topology.network.vips[1], message, hint)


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
    return topology.is_imported and is_unlimited and all(count in _IMPORTED_SERVICE_BITS for count in bits)
