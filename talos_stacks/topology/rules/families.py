"""Validation rules for IP families: which ones nodes have, in which order, and where IPv6 is unsupported."""

from collections.abc import Iterable, Iterator

from talos_stacks.findings import Finding
from talos_stacks.machinery.releases.talos_features import has_vip_documents
from talos_stacks.topology.kubeadm import machine_address_path
from talos_stacks.topology.rules.network import node_addresses
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyAddress, AnyNetwork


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
