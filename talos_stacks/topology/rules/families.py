"""Families of IP: who has which, in which order, and where there is no IPv6 to be had."""

from collections.abc import Iterable, Iterator

from talos_stacks.findings import Finding
from talos_stacks.topology.rules.network import own_addresses
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyAddress, AnyNetwork
from talos_stacks.versions import Contract

_VIP_DOCUMENTS = Contract(1, 12)
"""From this Talos on a VIP can have a document of its own; an interface has a place for one."""


def nodes_begin_with_one_family(topology: Topology) -> Iterator[Finding]:
    """All machines are reached over one family: kube-apiserver wants its own address to be of the services' first."""
    first = (topology.kubeadm or topology).nodes[0]
    for index, node in enumerate(topology.nodes):
        if node.address.version != first.address.version:
            message = (
                f"is IPv{node.address.version}, and the first address of {first.name} is IPv{first.address.version}"
            )
            cure = f"write one of IPv{first.address.version} before it"
            yield Finding.at(("nodes", index, "address"), node.address, message, cure)


def the_first_vip_is_of_the_first_family(topology: Topology) -> Iterator[Finding]:
    """Where no endpoint is given, it is the first VIP."""
    vip, family = topology.network.vip, topology.family
    if vip is not None and vip.version != family:
        message = f"is IPv{vip.version}, and the nodes' first addresses are IPv{family}"
        yield Finding.at(("network", "vip"), vip, message, f"write one of IPv{family} before it")


def ipv4_has_a_gateway(topology: Topology) -> Iterator[Finding]:
    """Routers advertise themselves to machines over IPv6 alone."""
    for loc, site in topology.sites:
        given = (*site.gateways, *topology.network.gateways)
        if topology.family == 4 and site.gateways and all(gateway.version == 6 for gateway in given):
            message = "is IPv6, and the nodes' first addresses are IPv4"
            yield Finding.at((*loc, "gateway"), site.gateways[0], message, "write one of IPv4 before it")


def nodes_have_the_same_families(topology: Topology) -> Iterator[Finding]:
    """Where pods have a second family and some node has it, a node without would have pods that others do not reach."""
    both = next((node for node in topology.nodes if len(node.addresses) > 1), None)
    if both is None or all(subnet.version == topology.family for subnet in topology.network.pod_subnets):
        return
    second = both.addresses[1].version
    for index, node in enumerate(topology.nodes):
        if len(node.addresses) == 1:
            message = f"of {node.name} has no IPv{second} address beside it, as {both.name} and the pods have"
            cure = (
                f"write [{node.address}, its IPv{second} address], or leave IPv{second} out of podSubnets and"
                " serviceSubnets"
            )
            yield Finding.at(("nodes", index, "address"), node.address, message, cure)


def machines_have_ipv4_alone(topology: Topology) -> Iterator[Finding]:
    """On some platforms this program gives machines no IPv6 address."""
    if topology.platform.gives_ipv6:
        return
    message = f"is IPv6, and on {topology.platform.kind} this program gives machines IPv4 addresses alone"
    for index, network in enumerate(topology.network.nodes):
        if network.version == 6:
            yield Finding.at(("network", "nodes", index), network, message, _without(topology.network.nodes))
    for path, address, node in own_addresses(topology):
        if address.version == 6:
            yield Finding.at(path, address, message, _without(node.addresses))


def _without(given: Iterable[AnyAddress | AnyNetwork]) -> str:
    return "leave it out" if any(each.version == 4 for each in given) else "write one of IPv4"


def a_second_vip_has_a_document(topology: Topology) -> Iterator[Finding]:
    """Older releases of Talos know one VIP for each interface."""
    talos = topology.versions.talos
    if len(topology.network.vips) > 1 and talos.contract < _VIP_DOCUMENTS:
        message = f"is a second VIP, and Talos {talos} takes one for each interface"
        cure = f"leave it out, or upgrade to Talos {_VIP_DOCUMENTS}"
        yield Finding.at(("network", "vip"), topology.network.vips[1], message, cure)
