"""The links of a machine beside the one that holds its address: what they must leave alone, and where they are."""

import re
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.addresses import overlap
from talos_stacks.topology.extra_links import Addressed, OtherLink
from talos_stacks.topology.node import Node
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyNetwork

_MADE_BY_OTHERS = {"lo", "kubespan", "siderolink", "cni0", "flannel.1", "kube-ipvs0", "cilium_host", "cilium_net"}
_KERNELS = r"(eth|en[opsx]|ib|wl[ops])[0-9a-f]\w*"
"""Names of ports as the kernel gives them."""


def other_links_leave_the_nodes_own_alone(topology: Topology) -> Iterator[Finding]:
    """Of the link that holds the node's address only further VLANs are said here."""
    for loc, node, name, link in _links(topology):
        if name != topology.interface_of(node):
            continue
        if link.model_fields_set - {"vlans"}:
            message = f"is the link of {node.name}'s address, which has its settings elsewhere"
            yield Finding.at(loc, NOTHING, message, "leave all but vlans out here")
        own = topology.link_of(node)
        for index, vlan in enumerate(link.vlans):
            if own and own.vlan and vlan.id == own.vlan.id:
                message = f"is the VLAN of {node.name}'s address"
                yield Finding.at((*loc, "vlans", index, "id"), vlan.id, message, "leave it out here")


def other_links_are_there(topology: Topology) -> Iterator[Finding]:
    """A machine that the program makes has the interfaces that it gives it, under names that are sure."""
    for loc, node, name, link in _links(topology):
        there = node.interfaces
        if link.is_port and there and (link.port or name not in there):
            message = f"is no interface of {node.name}, which has {', '.join(there)}"
            yield Finding.at(loc, name, message, "name one of them, or give the machine one more")
        for at, port in enumerate(link.bridge.ports if link.bridge and there else ()):
            if port not in there and port not in node.other_links:
                message = f"is no interface of {node.name}, which has {', '.join(there)}"
                cure = "name one of them or of otherLinks, or give the machine one more"
                yield Finding.at((*loc, "bridge", "ports", at), port, message, cure)


def other_links_have_names_of_their_own(topology: Topology) -> Iterator[Finding]:
    """Talos and Kubernetes make links too, and what selects a port gives it a name that no other one may get."""
    for loc, _, name, link in _links(topology):
        if name in _MADE_BY_OTHERS:
            yield Finding.at(loc, name, "is a link that Talos or Kubernetes makes", "take another name")
        elif link.port and re.fullmatch(_KERNELS, name):
            cure = "call it by its purpose, such as storage"
            yield Finding.at(loc, name, "is a name that the kernel may give to another port", cure)


def ports_have_one_use(topology: Topology) -> Iterator[Finding]:
    """A port is a link by itself, or in one bond, or in one bridge."""
    for index, node in enumerate(topology.nodes):
        used = dict(_of_the_own_link(topology, node)) if node.other_links else {}
        own = topology.interface_of(node)
        for name, link in node.other_links.items():
            if name == own:
                continue
            for port, place, shown in _ports(name, link):
                if port in used and used[port] != name:
                    message = f"is a port of {used[port]} already"
                    yield Finding.at(("nodes", index, "otherLinks", name, *place), shown, message, "name another port")
                used.setdefault(port, name)


def bridges_have_links_without_addresses(topology: Topology) -> Iterator[Finding]:
    """What is plugged into a bridge has the name of the kernel, and its address is the bridge's."""
    for loc, node, name, link in _links(topology):
        for at, port in enumerate(link.bridge.ports if link.bridge else ()):
            other, place = node.other_links.get(port), (*loc, "bridge", "ports", at)
            if port == name:
                yield Finding.at(place, port, "is the bridge itself", "name its ports")
            elif other and other.port:
                message = "is selected by port here, and a bridge wants the kernel's name"
                yield Finding.at(place, port, message, "name it as talosctl get links shows it")
            elif other and (other.addresses or other.dhcp):
                message = "has addresses of its own, which a port of a bridge does not answer at"
                yield Finding.at(place, port, message, f"give them to {name}")


def other_addresses_are_free(topology: Topology) -> Iterator[Finding]:
    """An address is one machine's, in a network that is neither the nodes' nor the pods' nor the services'."""
    seen, networks = dict[object, str](), topology.network
    inside = [("nodes", each) for each in networks.nodes]
    inside += [("pods", each) for each in networks.pod_subnets]
    inside += [("services", each) for each in networks.service_subnets]
    for loc, node, address in _addresses(topology):
        taken = next(((whose, each) for whose, each in inside if overlap(each, address.network)), None)
        if taken is not None:
            message = f"of {node.name} shares a network with the {taken[0]}, which have {taken[1]}"
            yield Finding.at(loc, address, message, "give it an address of another network")
        elif seen.get(address.ip, node.name) != node.name and not address.ip.is_link_local:
            message = f"of {node.name} is also an address of {seen[address.ip]}"
            yield Finding.at(loc, address, message, "give every machine addresses of its own")
        seen.setdefault(address.ip, node.name)
    for loc, to in _destinations(topology):
        for whose, each in inside:
            if overlap(each, to):
                cure = "name the networks behind the router alone"
                yield Finding.at(loc, to, f"shares addresses with the {whose}, which have {each}", cure)


def _of_the_own_link(topology: Topology, node: Node) -> Iterator[tuple[str, str]]:
    """The ports of the link of the node's address, each with the name of that link."""
    name, link = topology.interface_of(node), topology.link_of(node)
    if link and link.bond:
        yield from ((port, link.name) for port in link.bond.members)
    elif name:
        yield name, name


def _ports(name: str, link: OtherLink) -> Iterator[tuple[str, Path, str]]:
    """What a link is made of: each port as it is told from others, its place in the link, and how it is written."""
    if link.bond:
        yield from ((each, ("bond", "members", at), each) for at, each in enumerate(link.bond.members))
    elif link.bridge:
        yield from ((each, ("bridge", "ports", at), each) for at, each in enumerate(link.bridge.ports))
    elif link.port:
        if link.port.mac:
            yield link.port.mac.lower(), ("port", "mac"), link.port.mac
        if link.port.bus_path:
            yield link.port.bus_path, ("port", "busPath"), link.port.bus_path


def _links(topology: Topology) -> Iterator[tuple[Path, Node, str, OtherLink]]:
    for index, node in enumerate(topology.nodes):
        for name, link in node.other_links.items():
            yield ("nodes", index, "otherLinks", name), node, name, link


def _addresses(topology: Topology) -> Iterator[tuple[Path, Node, IPv4Interface | IPv6Interface]]:
    """Those of links and of their VLANs, but for dummy links: many machines may have one address there."""
    for loc, node, _, link in _links(topology):
        for place, each in _parts(loc, link) if not link.dummy else ():
            yield from (((*place, "addresses", at), node, address) for at, address in enumerate(each.addresses))


def _destinations(topology: Topology) -> Iterator[tuple[Path, AnyNetwork]]:
    for loc, _, _, link in _links(topology):
        for place, each in _parts(loc, link):
            yield from (((*place, "routes", at, "to"), route.to) for at, route in enumerate(each.routes))


def _parts(loc: Path, link: OtherLink) -> Iterator[tuple[Path, Addressed]]:
    """A link and its VLANs, each with its place."""
    yield loc, link
    yield from (((*loc, "vlans", at), vlan) for at, vlan in enumerate(link.vlans))
