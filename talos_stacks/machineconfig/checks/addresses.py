"""What patches say of addresses and routes beside those of the topology, which its own rules look at."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Interface, IPv4Network, IPv6Interface, IPv6Network
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.checks.interfaces import interface_of
from talos_stacks.machineconfig.paths import MAIN, Path, all_at

_DEVICES = ("machine", "network", "interfaces", "*")
_LINKS = ("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "VRFConfig", "WireguardConfig")
_ASKING = ("DHCPv4Config", "DHCPv6Config")
_SERVERS = (
    ("machine", "network", "nameservers", "*"),
    ("machine", "time", "servers", "*"),
    ("nameservers", "*", "address"),
    ("ntp", "servers", "*"),
)
_WITH_SERVERS = (MAIN, "ResolverConfig", "TimeSyncConfig")
_ANYBODYS = re.compile(r"lo|dummy[0-9]+")
"""Links that the kernel has by itself, on which many machines may have one address."""
_Interface = IPv4Interface | IPv6Interface


@dataclass(frozen=True)
class _Link:
    """A link or a VLAN as one document says it, but for dummies and lo: many machines may have one address there."""

    title: str
    path: Path
    values: dict[str, Any] = field(repr=False)

    @property
    def is_tunnel(self) -> bool:
        """Whether it is one of WireGuard."""
        return "wireguard" in self.values or self.title.startswith("WireguardConfig")

    @property
    def addresses(self) -> Iterator[tuple[Path, _Interface]]:
        """Each that can be read, with its path."""
        given = [((*self.path, "addresses", at), each) for at, each in enumerate(self.values.get("addresses") or ())]
        for path, each in (*given, ((*self.path, "cidr"), self.values.get("cidr"))):
            address = interface_of(each.get("address") if isinstance(each, dict) else each)
            if address:
                yield path, address


def leaves_pods_their_networks(final: Final) -> Iterator[Finding]:
    """No link has an address of the pods' networks: what is sent there would leave by that link."""
    yield from _shared(final, "pods")


def leaves_services_their_networks(final: Final) -> Iterator[Finding]:
    """No link has an address of the services' networks: a service may get the address of a neighbour there."""
    yield from _shared(final, "services")


def _shared(final: Final, others: str) -> Iterator[Finding]:
    for link in _links(final):
        for path, address in link.addresses:
            for whose, each in _of_the_cluster(final):
                if whose == others and address.version == each.version and address.network.overlaps(each):
                    message = f"{address} shares a network with the {whose}, which have {each}"
                    cure = "give it an address of another network"
                    yield final.finding(message, cure, title=link.title, path=path, value=str(address))


def asks_servers_outside_of_the_cluster(final: Final) -> Iterator[Finding]:
    """Not all servers of names, or of time, are among pods and services: a machine needs one before there are any."""
    for place in _SERVERS:
        servers = [(*found, _around(final, found[2])) for found in final.all_at(*place, kinds=_WITH_SERVERS)]
        for title, path, server, around in servers if all(around for *_, around in servers) else ():
            message = f"{server} is in {around}, and a machine needs a server before there are any"
            yield final.finding(
                message, "name one outside of the cluster, too", title=title, path=path, value=str(server)
            )


def _around(final: Final, server: object) -> str:
    """The network of pods or services that a server is in; nothing for one outside of the cluster."""
    address = interface_of(server)
    known = (
        f"{each}, the network of {whose}" for whose, each in _of_the_cluster(final) if address and address.ip in each
    )
    return next(known, "")


def leads_the_endpoints_name_to_the_endpoint(final: Final) -> Iterator[Finding]:
    """A host entry for the endpoint's name has an address at which the stack has the API: the machine asks no other."""
    network, platform = final.topology.network, final.topology.platform
    shared = {*network.vips, *final.topology.api_server.load_balancers, *platform.entrances}
    planes = final.topology.controlplanes
    own = {address for node in planes if node == final.node or len(planes) == 1 for address in node.addresses}
    for title, path, given, names in _hosts(final):
        address = interface_of(given)
        if not shared or address is None or final.topology.endpoint.host not in map(str.lower, names):
            continue
        if address.ip not in shared | own and not (final.node.is_controlplane and address.ip.is_loopback):
            message = f"{final.topology.endpoint.host} is the name of the endpoint, and {address.ip} is not its address"
            cure = f"take the name out, or give it {' or '.join(sorted(map(str, shared)))}"
            yield final.finding(message, cure, title=title, path=path, value=given)


def reaches_its_routers(final: Final) -> Iterator[Finding]:
    """A route's IPv4 gateway is in a network of its link: the kernel refuses any other, and the route is missing.

    Routers tell a link networks of IPv6 that no configuration has. A VRF's gateways are beside its ports.
    """
    asking = {document.name for document in final.configuration.documents if document.kind in _ASKING}
    for link in _links(final):
        networks = [address.network for _, address in link.addresses]
        is_vrf = link.title.startswith("VRFConfig")
        if not networks or is_vrf or link.values.get("dhcp") or link.values.get("name") in asking:
            continue
        routes = [
            (path, route, interface_of(route.get("gateway"))) for path, route in all_at(link.values, "routes", "*")
        ]
        direct = (interface_of(route.get("network") or route.get("destination")) for _, route, by in routes if not by)
        own = [each for each in (*networks, *(to.network for to in direct if to)) if each.version == 4]
        for path, _, router in routes:
            if router and router.version == 4 and own and not any(router.ip in each for each in own):
                message = f"the gateway {router.ip} is in none of the networks of its link"
                cure = "name a router that the link reaches, or give the link an address beside it"
                where = (*link.path, *path, "gateway")
                yield final.finding(message, cure, title=link.title, path=where, value=str(router.ip))


def have_addresses_of_their_own(finals: Sequence[Final]) -> Iterator[Finding]:
    """No two machines have one address, as they get from a patch for several of them."""
    first: dict[object, Final] = {}
    for final in finals:
        for link in _links(final):
            for path, address in link.addresses:
                is_the_topologys = final.topology.network.network_of(address.ip) is not None
                other = first.setdefault(address.ip, final)
                # A VPN's servers may give all their clients one address.
                is_alone = address.network.num_addresses == 1 and link.is_tunnel
                if other is final or is_the_topologys or address.ip.is_link_local or is_alone:
                    continue
                message = f"{address.ip} is an address of {other.node.name} too"
                cure = "give each machine its own, in otherLinks in the stack file or in a patch in node/"
                found = final.finding(message, cure, title=link.title, path=path, value=str(address))
                if not final.is_about_a_placeholder(found):
                    yield found


def _of_the_cluster(final: Final) -> list[tuple[str, IPv4Network | IPv6Network]]:
    network = final.topology.network
    return [("pods", each) for each in network.pod_subnets] + [("services", each) for each in network.service_subnets]


def _hosts(final: Final) -> Iterator[tuple[str, Path, str, list[str]]]:
    """Each host entry: its document, the place of its address, the address and its names."""
    for title, path, entry in final.all_at("machine", "network", "extraHostEntries", "*"):
        yield title, (*path, "ip"), str(entry.get("ip")), entry.get("aliases") or []
    for document in final.configuration.of_kind("StaticHostConfig"):
        yield document.title, ("name",), document.name, document.values.get("hostnames") or []


def _links(final: Final) -> Iterator[_Link]:
    for title, path, device in final.all_at(*_DEVICES):
        if not device.get("dummy") and not _ANYBODYS.fullmatch(device.get("interface") or ""):
            yield _Link(title, path, device)
            yield from (_Link(title, (*path, *below), vlan) for below, vlan in all_at(device, "vlans", "*"))
    for document in final.configuration.documents:
        if document.kind in _LINKS and not _ANYBODYS.fullmatch(document.name):
            yield _Link(document.title, (), document.values)
