"""The resources about the kernel's links, addresses and routes (pkg/machinery/resources/network)."""

import json
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine.kernel_network import KernelNetwork
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType
from talos_stacks.simulator.machine.time_sync import time_servers


def _network(session: ResourceContext) -> KernelNetwork:
    return KernelNetwork(session.settings.documents, session.hardware.ports, session.links.items())


def _links(session: ResourceContext) -> Iterator[Item]:
    for name, link in sorted(_network(session).links.items()):
        yield Item.of(name, link, vlan={"vlanID": link.vlan.vid})


def _addresses(session: ResourceContext) -> Iterator[Item]:
    addresses = [*_network(session).addresses(session.address)]
    primary = next(link for link, address in addresses if address.ip == ip_address(session.address))
    addresses += [(primary, ip_interface(vip.ip)) for vip in session.vips if vip.held]
    for link, address in addresses:
        spec = specs.AddressStatusSpec(address=_prefix(address), link_name=link)
        yield Item.of(f"{link}/{address}", spec, address=str(address))


def _routes(session: ResourceContext) -> Iterator[Item]:
    for network, gateway in _network(session).routes():
        destination = "" if network.endswith("/0") else network
        spec = specs.RouteStatusSpec(
            destination=_prefix(ip_interface(destination)) if destination else None,
            gateway=specs.NetIP(ip=ip_address(gateway).packed) if gateway else None,
        )
        family = "inet6" if ":" in network + gateway else "inet4"
        yield Item.of(f"{family}/{gateway}/{destination}/1024", spec, dst=destination, gateway=gateway)


def _time_servers(session: ResourceContext) -> Iterator[Item]:
    servers = time_servers(session)
    spec = specs.TimeServerStatusSpec(ntp_servers=servers)
    yield Item("timeservers", spec.SerializeToString(), json.dumps({"timeServers": servers}))


def _prefix(address: IPv4Interface | IPv6Interface) -> specs.NetIPPrefix:
    return specs.NetIPPrefix(ip=address.packed, prefix_length=address.network.prefixlen)


_LINK_COLUMNS = (("Alias", "{.alias}"), ("Kind", "{.kind}"), ("Hw Addr", "{.hardwareAddr}"))
_ADDRESS_COLUMNS = (("Address", "{.address}"), ("Link", "{.linkName}"))
_ROUTE_COLUMNS = (("Destination", "{.dst}"), ("Gateway", "{.gateway}"))
NETWORK = (
    ResourceType("LinkStatuses.net.talos.dev", "network", ("link", "links"), _links, columns=_LINK_COLUMNS),
    ResourceType(
        "AddressStatuses.net.talos.dev", "network", ("address", "addresses"), _addresses, columns=_ADDRESS_COLUMNS
    ),
    ResourceType("RouteStatuses.net.talos.dev", "network", ("route", "routes"), _routes, columns=_ROUTE_COLUMNS),
    ResourceType(
        "TimeServerStatuses.net.talos.dev",
        "network",
        ("timeserver", "timeservers"),
        _time_servers,
        columns=(("Timeservers", "{.timeServers}"),),
    ),
)
