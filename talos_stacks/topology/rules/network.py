"""Validation rules for addresses, networks and links: which must contain which, and which must not overlap."""

import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network, ip_address
from itertools import combinations

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.addresses import overlap, unroutable_range
from talos_stacks.topology.links import Addressed, OtherLink
from talos_stacks.topology.network import DEFAULT_SUBNETS, is_on_link
from talos_stacks.topology.node import Node
from talos_stacks.topology.talos_platforms import LAYER_2
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyNetwork

_ADDRESS_LABELS = {"vip": "the VIP", "gateway": "the gateway", "loadBalancers": "the load balancer"}

_RESERVED_NAMES = {"lo", "kubespan", "siderolink", "cni0", "flannel.1", "kube-ipvs0", "cilium_host", "cilium_net"}
_KERNEL_NAME = r"(eth|en[opsx]|ib|wl[ops])[0-9a-f]\w*"
"""The names that the kernel gives to physical ports."""


def check_endpoint_present(topology: Topology) -> Iterator[Finding]:
    """Require an endpoint, a VIP or a load balancer when there are several control plane nodes."""
    has_address = topology.endpoint_given or topology.network.vip or topology.api_server.load_balancers
    if not has_address and len(topology.controlplanes) > 1:
        message = f"is required for {len(topology.controlplanes)} control plane nodes without a VIP"
        hint = "set this to a load balancer URL such as https://k8s.example.net:6443"
        if topology.platform.traits.vip:
            hint = f"set network.vip, or {hint}"
        yield Finding.at(("endpoint",), NOTHING, message, hint)


def check_endpoint_not_a_node(topology: Topology) -> Iterator[Finding]:
    """Reject a node's address as the endpoint, which must outlive it, unless it is the only control plane node."""
    return (finding for node, finding in _endpoint_nodes(topology) if not _may_keep_endpoint(topology, node))


def check_imported_endpoint(topology: Topology) -> Iterator[Finding]:
    """Warn when the endpoint of an imported cluster is one of several control plane nodes."""
    return (finding for node, finding in _endpoint_nodes(topology) if _may_keep_endpoint(topology, node))


def _may_keep_endpoint(topology: Topology, node: Node) -> bool:
    """Return whether the cluster may already run with this node as its endpoint, which is hard to change."""
    return topology.is_imported and node.is_controlplane and not node.retire


def _endpoint_nodes(topology: Topology) -> Iterator[tuple[Node, Finding]]:
    if topology.endpoint_given is None or not topology.controlplanes:
        return
    for index, node in enumerate(topology.nodes):
        is_only = topology.controlplanes == (node,)
        is_node = topology.endpoint_given.address in node.every_address or topology.endpoint_given.host == node.name
        if is_node and not is_only:
            message = f"points only to the node {node.name}"
            hint = "use a load balancer address, a DNS name or network.vip instead"
            yield node, Finding.at(("endpoint",), topology.endpoint_given, message, hint, also=(_address_path(index),))


def check_network_overlap(topology: Topology) -> Iterator[Finding]:
    """Reject overlapping node, pod and service networks, including the default ones."""
    network = topology.network
    named = [
        *(_with_paths("nodes", network.nodes)),
        *(_with_paths("podSubnets", network.pod_subnets)),
        *(_with_paths("serviceSubnets", network.service_subnets)),
    ]
    for (first, one), (second, other) in combinations(named, 2):
        if not overlap(one, other):
            continue
        is_same_key = first[1] == second[1] != "nodes"
        is_reported_elsewhere = is_same_key or unroutable_range(one) or unroutable_range(other)
        if not is_reported_elsewhere:
            hint = "use separate ranges for nodes, pods and services"
            message = f"overlaps {other}{_default_note(second[1], other)} in {'.'.join(map(str, second[:2]))}"
            yield Finding.at(first, one, message, hint)


def check_ipip_with_firewall(topology: Topology) -> Iterator[Finding]:
    """Reject IP-in-IP with the firewall, because Talos's firewall can allow only TCP, UDP and ICMP."""
    if topology.firewall and topology.network.cni_ports and topology.network.cni_ports.ipip:
        message = "cannot work with the Talos firewall, which blocks IP-in-IP"
        hint = "configure the CNI to use VXLAN, or remove `firewall`"
        yield Finding.at(("network", "cniPorts", "ipip"), True, message, hint)


def check_gateway_network(topology: Topology) -> Iterator[Finding]:
    """Require the gateway to be on-link for a node network."""
    for gateway in topology.network.gateways:
        if not any(is_on_link(gateway, network) for network in topology.network.nodes):
            message = f"is outside the node network {_alternatives(topology.network.nodes)}"
            yield Finding.at(("network", "gateway"), gateway, message, "use a gateway inside it")


def check_vip_network(topology: Topology) -> Iterator[Finding]:
    """Require the VIP and all control plane nodes to share a subnet, because a layer-2 VIP cannot cross a router."""
    for vip in topology.network.vips if topology.platform.traits.vip is LAYER_2 else ():
        vip_subnet = topology.subnet_of(vip)
        if vip_subnet is None:
            message = f"is outside the node network {_alternatives(topology.network.nodes)}"
            yield Finding.at(("network", "vip"), vip, message, "use a free address inside it")
            continue
        for node in topology.controlplanes:
            address = next((address for address in node.addresses if address.version == vip.version), None)
            node_subnet = topology.subnet_of(address) if address else None
            also = (_address_path(topology.nodes.index(node)),)
            if address is None:
                message = f"is IPv{vip.version}, but control plane node {node.name} has no IPv{vip.version} address"
                yield Finding.at(("network", "vip"), vip, message, f"give {node.name} one, or remove this VIP", also)
            elif node_subnet is not None and node_subnet != vip_subnet:
                message = f"is in {vip_subnet} and cannot cross a router to {node.name} in {node_subnet}"
                hint = "put all control plane nodes in the VIP's network, or use a load balancer and endpoint instead"
                yield Finding.at(("network", "vip"), vip, message, hint, also)


def check_shared_addresses(topology: Topology) -> Iterator[Finding]:
    """Reject a VIP, gateway or load balancer address that a node also has, and a VIP that is the gateway."""
    owners = {address: index for index, node in enumerate(topology.nodes) for address in node.every_address}
    for loc, address in _shared(topology):
        if address in owners:
            label, index = next(label for key, label in _ADDRESS_LABELS.items() if key in loc), owners[address]
            message = f"is also the address of {topology.nodes[index].name}"
            hint = f"give {label} an address that no node has"
            yield Finding.at(loc, address, message, hint, also=(_address_path(index),))
    for vip in topology.network.vips:
        if vip in topology.network.gateways:
            yield Finding.at(("network", "vip"), vip, "is also the gateway", "give the VIP a free address")


def _address_path(index: int) -> Path:
    """Return the path of a node's address.

    A finding that compares something with that address must list this path in ``also``. If the address is invalid,
    rules see a placeholder in its place, and the finding must be suppressed.
    """
    return "nodes", index, "address"


def _shared(topology: Topology) -> Iterator[tuple[Path, IPv4Address | IPv6Address]]:
    """Yield the addresses that belong to no single node: VIPs, gateways and load balancers."""
    yield from ((("network", "vip"), vip) for vip in topology.network.vips)
    yield from (((*loc, "gateway"), gateway) for loc, site in topology.sites for gateway in site.gateways)
    for index, address in enumerate(topology.api_server.load_balancers):
        yield ("apiServer", "loadBalancers", index), address


def _servers(topology: Topology) -> Iterator[tuple[Path, object]]:
    """Yield the DNS servers and the NTP servers. An NTP server may be a DNS name."""
    for loc, site in topology.sites:
        yield from (((*loc, "nameservers", index), address) for index, address in enumerate(site.nameservers))
        yield from (((*loc, "timeServers", index), host) for index, host in enumerate(site.time_servers))


def _targets(topology: Topology) -> Iterator[tuple[Path, object, IPv4Address | IPv6Address]]:
    """Yield each shared address, server and endpoint that is an IP address: its path, its value and that address."""
    endpoint = topology.endpoint_given
    for loc, target in (*_shared(topology), *_servers(topology), (("endpoint",), endpoint and endpoint.host)):
        if address := _parse_address(target):
            yield loc, target, address


def _parse_address(target: object) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address("127.0.0.1" if target == "localhost" else str(target))
    except ValueError:  # a DNS name, or None
        return None


def check_unique_addresses(topology: Topology) -> Iterator[Finding]:
    """Reject an address that two nodes have."""
    first: dict[object, tuple[Path, str]] = {}
    for loc, address, node in node_addresses(topology):
        if address in first:
            other_path, other = first[address]
            message = f"is also the address of {other}"
            yield Finding.at(loc, address, message, "give each node its own address", also=(other_path,))
        first.setdefault(address, (loc, node.name))


def check_node_network(topology: Topology) -> Iterator[Finding]:
    """Require every node address to be in a node network."""
    for loc, address, node in node_addresses(topology):
        if topology.subnet_of(address) is None:
            message = f"({node.name}) is outside the node network {_alternatives(topology.network.nodes)}"
            hint = "fix the address, or add its network to network.nodes"
            yield Finding.at(loc, address, message, hint)


def node_addresses(topology: Topology) -> Iterator[tuple[Path, IPv4Address | IPv6Address, Node]]:
    for index, node in enumerate(topology.nodes):
        yield from ((_address_path(index), address, node) for address in node.addresses)


def is_reserved_in(subnet: IPv4Network | IPv6Network, address: object) -> bool:
    """Return whether an address is the network or broadcast address of a subnet that has both."""
    return subnet.num_addresses > 2 and address in (subnet.network_address, subnet.broadcast_address)


def check_host_addresses(topology: Topology) -> Iterator[Finding]:
    """Reject the network or broadcast address for a node, VIP, gateway, server, load balancer or endpoint."""
    endpoint = topology.endpoint_given
    addresses: list[tuple[Path, IPv4Address | IPv6Address | None, str]] = [
        *((loc, address, f"({node.name}) ") for loc, address, node in node_addresses(topology)),
        *((loc, _parse_address(target), "") for loc, target in (*_shared(topology), *_servers(topology))),
        (("endpoint",), endpoint.address if endpoint else None, ""),
    ]
    for loc, address, owner in addresses:
        subnet = topology.subnet_of(address) if address else None
        if subnet is not None and is_reserved_in(subnet, address):
            message = f"{owner}is the network or broadcast address of {subnet}"
            yield Finding.at(loc, address, message, "use a host address")


def check_loopback_servers(topology: Topology) -> Iterator[Finding]:
    """Reject loopback addresses for servers, gateways and the endpoint, and a link-local endpoint.

    Loopback is allowed for simulated nodes. Link-local servers are allowed because clouds use them for DNS and NTP.
    """
    if all(subnet.is_loopback for subnet in topology.network.nodes):
        return
    for loc, target, address in _targets(topology):
        if address.is_loopback:
            yield Finding.at(loc, target, "is a loopback address", "use an address that all nodes can reach")
        elif address.is_link_local and loc == ("endpoint",):
            yield Finding.at(loc, target, "is a link-local address", "use a routable address")


def check_server_families(topology: Topology) -> Iterator[Finding]:
    """Reject IPv4 servers for IPv6-only nodes. The reverse is allowed, as SLAAC may give nodes an IPv6 address."""
    has_ipv4 = any(address.version == 4 for node in topology.nodes for address in node.every_address)
    if has_ipv4 or not topology.platform.gives_ipv6:
        return
    for loc, target, address in _targets(topology):
        if address.version == 4:
            yield Finding.at(loc, target, "is IPv4, but the nodes have only IPv6 addresses", "use an IPv6 address")
    if any(not topology.site_of(node).nameservers for node in topology.nodes):
        message = "is required because Talos's default DNS servers are IPv4"
        yield Finding.at(("network", "nameservers"), NOTHING, message, "add a DNS server with an IPv6 address")


def check_external_servers(topology: Topology) -> Iterator[Finding]:
    """Reject servers in the pod or service subnets, because nodes need them before any pod or Service exists."""
    network = topology.network
    inside = [("pod", subnet) for subnet in network.pod_subnets]
    inside += [("service", subnet) for subnet in network.service_subnets]
    for loc, target, address in _targets(topology):
        if any(address in subnet for subnet in network.nodes):  # reported as overlapping networks
            continue
        for owner, subnet in inside:
            if address in subnet:
                hint = f"use an address outside it, or change the {owner} subnet"
                yield Finding.at(loc, target, f"is in the {owner} subnet {subnet}", hint)


def check_routable_networks(topology: Topology) -> Iterator[Finding]:
    """Require routable ranges for nodes, pods and services.

    Loopback is allowed for simulated nodes, if all node networks are loopback.
    """
    network = topology.network
    is_simulated = all(subnet.is_loopback for subnet in network.nodes)
    subnets = [
        *(_with_paths("nodes", network.nodes) if not is_simulated else ()),
        *_with_paths("podSubnets", network.pod_subnets),
        *_with_paths("serviceSubnets", network.service_subnets),
        *((("zones", name, "network"), network) for name, zone in topology.zones.items() for network in zone.networks),
    ]
    for loc, subnet in subnets:
        if (special := unroutable_range(subnet)) and not (is_simulated and loc[0] == "zones"):
            hint = "use part of a private range, such as 10.0.0.0/8, 192.168.0.0/16 or fd00::/8"
            yield Finding.at(loc, subnet, f"overlaps {special}", hint)


def _with_paths(key: str, networks: tuple[AnyNetwork, ...]) -> list[tuple[Path, AnyNetwork]]:
    return [(("network", key, index), network) for index, network in enumerate(networks)]


def _default_note(key: str | int, network: AnyNetwork) -> str:
    return " (the default)" if str(network) in DEFAULT_SUBNETS.get(str(key), {}).values() else ""


def _alternatives(networks: tuple[AnyNetwork, ...]) -> str:
    return " or ".join(str(network) for network in networks)


def check_custom_links(topology: Topology) -> Iterator[Finding]:
    """Reject a link or otherLinks on a node with customLinks, because nothing would configure them."""
    for index, node in enumerate(topology.nodes):
        if node.custom_links and (node.other_links or topology.link_of(node)):
            message = f"conflicts with the {'otherLinks' if node.other_links else 'link'} of {node.name}"
            hint = "describe all links of the node either in the stack file or in its patches"
            yield Finding.at(("nodes", index, "customLinks"), True, message, hint)


def check_primary_link_settings(topology: Topology) -> Iterator[Finding]:
    """Allow only additional VLANs on the primary link."""
    for loc, node, name, link in _links(topology):
        if name != topology.interface_of(node):
            continue
        if link.model_fields_set - {"vlans"}:
            message = f"is the primary link of {node.name}, which is configured elsewhere"
            yield Finding.at(loc, NOTHING, message, "remove all keys except vlans")
        primary = topology.link_of(node)
        for index, vlan in enumerate(link.vlans):
            if primary and primary.vlan and vlan.id == primary.vlan.id:
                message = f"is the VLAN that holds the address of {node.name}"
                yield Finding.at((*loc, "vlans", index, "id"), vlan.id, message, "remove it from otherLinks")


def check_links_exist(topology: Topology) -> Iterator[Finding]:
    """On a machine that the stack creates, allow only the interfaces that it has, by their known names."""
    for loc, node, name, link in _links(topology):
        interfaces = node.interfaces
        if link.is_port and interfaces and (link.port or name not in interfaces):
            message = f"is not an interface of {node.name}, which has {', '.join(interfaces)}"
            yield Finding.at(loc, name, message, "use one of those, or add an interface to the node")
        for position, port in enumerate(link.bridge.ports if link.bridge and interfaces else ()):
            if port not in interfaces and port not in node.other_links:
                message = f"is not an interface of {node.name}, which has {', '.join(interfaces)}"
                hint = "use one of those or a link in otherLinks, or add an interface to the node"
                yield Finding.at((*loc, "bridge", "ports", position), port, message, hint)


def check_link_names(topology: Topology) -> Iterator[Finding]:
    """Reject link names that Talos or Kubernetes uses, and kernel-style names for ports selected by hardware."""
    for loc, _, name, link in _links(topology):
        if name in _RESERVED_NAMES:
            yield Finding.at(loc, name, "is a link that Talos or Kubernetes creates", "use another name")
        elif link.port and re.fullmatch(_KERNEL_NAME, name):
            hint = "name it after its purpose, such as storage"
            yield Finding.at(loc, name, "is a name that the kernel may give to another port", hint)


def check_port_reuse(topology: Topology) -> Iterator[Finding]:
    """Reject a port that is used twice. A port is either its own link, or a member of one bond or bridge."""
    for index, node in enumerate(topology.nodes):
        used = dict(_primary_ports(topology, node)) if node.other_links else {}
        primary = topology.interface_of(node)
        for name, link in node.other_links.items():
            if name == primary:
                continue
            for port, port_path, shown in _ports(name, link):
                if port in used and used[port] != name:
                    message = f"is already used by {used[port]}"
                    loc = ("nodes", index, "otherLinks", name, *port_path)
                    yield Finding.at(loc, shown, message, "use another port")
                used.setdefault(port, name)


def check_bridge_ports(topology: Topology) -> Iterator[Finding]:
    """Require bridge ports to use kernel names and to have no addresses of their own."""
    for loc, node, name, link in _links(topology):
        for position, port in enumerate(link.bridge.ports if link.bridge else ()):
            other, port_path = node.other_links.get(port), (*loc, "bridge", "ports", position)
            if port == name:
                yield Finding.at(port_path, port, "is the bridge itself", "list only its member ports")
            elif other and other.port:
                message = "is selected by hardware, but a bridge port needs its kernel name"
                yield Finding.at(port_path, port, message, "use the name shown by talosctl get links")
            elif other and (other.addresses or other.dhcp):
                message = "has its own addresses, which do not work on a bridge port"
                yield Finding.at(port_path, port, message, f"move them to {name}")


def check_link_addresses(topology: Topology) -> Iterator[Finding]:
    """Require unique addresses, and keep addresses and routes out of the node, pod and service networks."""
    owners, networks = dict[object, str](), topology.network
    reserved = [("node network", subnet) for subnet in networks.nodes]
    reserved += [("pod subnet", subnet) for subnet in networks.pod_subnets]
    reserved += [("service subnet", subnet) for subnet in networks.service_subnets]
    for loc, node, address in _addresses(topology):
        conflict = next((f"{label} {subnet}" for label, subnet in reserved if overlap(subnet, address.network)), None)
        if conflict is not None:
            message = f"({node.name}) overlaps the {conflict}"
            yield Finding.at(loc, address, message, "use an address in another network")
        elif owners.get(address.ip, node.name) != node.name and not address.ip.is_link_local:
            message = f"({node.name}) is also an address of {owners[address.ip]}"
            yield Finding.at(loc, address, message, "give each node its own addresses")
        owners.setdefault(address.ip, node.name)
    for loc, destination in _destinations(topology):
        for label, subnet in reserved:
            if overlap(subnet, destination):
                hint = "route only the networks behind the gateway"
                yield Finding.at(loc, destination, f"overlaps the {label} {subnet}", hint)


def _primary_ports(topology: Topology, node: Node) -> Iterator[tuple[str, str]]:
    """Yield the ports of the primary link, each with that link's name."""
    name, link = topology.interface_of(node), topology.link_of(node)
    if link and link.bond:
        yield from ((port, link.name) for port in link.bond.members)
    elif name:
        yield name, name


def _ports(name: str, link: OtherLink) -> Iterator[tuple[str, Path, str]]:
    """Yield each port of a link: its comparison key, its path within the link, and its value as written."""
    if link.bond:
        yield from ((port, ("bond", "members", position), port) for position, port in enumerate(link.bond.members))
    elif link.bridge:
        yield from ((port, ("bridge", "ports", position), port) for position, port in enumerate(link.bridge.ports))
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
    """Yield the addresses of links and VLANs, except dummy links, where many nodes may share an address."""
    for loc, node, _, link in _links(topology):
        for path, part in _link_and_vlans(loc, link) if not link.dummy else ():
            yield from (
                ((*path, "addresses", position), node, address) for position, address in enumerate(part.addresses)
            )


def _destinations(topology: Topology) -> Iterator[tuple[Path, AnyNetwork]]:
    for loc, _, _, link in _links(topology):
        for path, part in _link_and_vlans(loc, link):
            yield from (((*path, "routes", position, "to"), route.to) for position, route in enumerate(part.routes))


def _link_and_vlans(loc: Path, link: OtherLink) -> Iterator[tuple[Path, Addressed]]:
    yield loc, link
    yield from (((*loc, "vlans", position), vlan) for position, vlan in enumerate(link.vlans))
