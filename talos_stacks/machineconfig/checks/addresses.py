"""Check that something gives a node its address, and check the addresses and routes that patches add.

Talos runs DHCPv4 on each physical link that the config does not mention. One link or DHCP document turns that off on
all links. Source: RunDefaultDHCPOperators and controllers/network/operator_config.go of Talos 1.10 to 1.14.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Interface, IPv4Network, IPv6Interface, IPv6Network
from typing import Any

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.addresses import parse_interface
from talos_stacks.machineconfig.final_config import FinalConfig, is_sample
from talos_stacks.machineconfig.link_settings import INTERFACES, VIRTUAL_KINDS, LinkSettings, link_settings
from talos_stacks.machineconfig.paths import MAIN, all_at
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery.values import get
from talos_stacks.topology.rules.network import is_reserved_in
from talos_stacks.topology.talos_platforms import TALOS_PLATFORMS, platform_of_installer

_WITHOUT_UPLINK = ("DummyLinkConfig", "WireguardConfig", "VethConfig")
_UPLINKS = (
    *("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "VRFConfig", "DHCPv4Config", "DHCPv6Config"),
    *VIRTUAL_KINDS,
)
_DEVICES = ("machine", "network", "interfaces", "*")
_LINK_KINDS = ("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "VRFConfig", "WireguardConfig", *VIRTUAL_KINDS)
_DHCP_KINDS = ("DHCPv4Config", "DHCPv6Config")
_SERVER_PATHS = (("machine", "network", "nameservers", "*"), ("machine", "time", "servers", "*"))
_HOST_ENTRIES = ("machine", "network", "extraHostEntries", "*")
_LOCAL_LINK = re.compile(r"lo|dummy[0-9]+")
"""Links that the kernel creates itself. Many nodes may use the same address on them."""
_Interface = IPv4Interface | IPv6Interface


@dataclass(frozen=True)
class _Loss:
    """What keeps default DHCP from the node's link."""

    cause: str
    title: str
    path: Path
    is_certain: bool


def check_address_source(final: FinalConfig) -> Iterator[Finding]:
    """Reject a config that turns Talos's default DHCP off and gives the node its address in no other way."""
    loss = _loss(final)
    if loss and loss.is_certain and not _has_platform_network(final):
        yield _loss_finding(final, loss, f"and nothing else gives the node {final.node.address}")


def check_doubtful_address_source(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a config turns default DHCP off on a link that may hold the node's address, and does not replace it."""
    loss = _loss(final)
    if loss and (not loss.is_certain or _has_platform_network(final)):
        yield _loss_finding(final, loss, f"so the node may lose {final.node.address}")


def _loss_finding(final: FinalConfig, loss: _Loss, consequence: str) -> Finding:
    dhcp = "dhcp: true" if loss.title == MAIN else "a DHCPv4Config"
    hint = f"give the node's link its address or {dhcp}"
    if not (final.node.custom_links or final.facts.link):
        effect = "keeps DHCP on for that link" if final.facts.leases else "makes the address static"
        hint = f"set the node's interface or network.interface in the stack file, which {effect}"
    return final.finding(f"{loss.cause}, {consequence}", hint, title=loss.title, path=loss.path)


def _has_platform_network(final: FinalConfig) -> bool:
    platforms = (final.topology.platform.talos_platform, platform_of_installer(final.facts.installer))
    return any(TALOS_PLATFORMS[name].sets_network for name in platforms if name)


def _loss(final: FinalConfig) -> _Loss | None:
    """Return why a node has no address, or None if it has a source for it."""
    config, address = final.configuration, final.node.address
    documents = [document for document in config.documents if document.kind in (*_UPLINKS, *_WITHOUT_UPLINK)]
    if final.lenient or not (documents or config.find(*INTERFACES)) or _is_configured_elsewhere(final):
        return None
    links = [link for link in link_settings(config) if not link.is_ignored]
    if any(own.ip == address for link in links for own in link.addresses) or _has_secret_static_address(final, links):
        return None
    if address.version == 6:  # any link that is up can get the address from router advertisements
        if not documents or any(link.name != "lo" and not link.created_name for link in links):
            return None
        cause = f"{documents[0].title} turns off Talos's default DHCP and leaves all other links down"
        return _Loss(cause, documents[0].title, (), is_certain=False)
    leased = [link for link in links if link.dhcp and _may_be_primary(final, link, links)]
    if any(not _is_secondary(final, link, links) for link in leased):
        return None
    if documents:
        cause = f"{documents[0].title} turns off Talos's default DHCP on all links"
        return _Loss(cause, documents[0].title, (), is_certain=not leased)
    return _loss_by_entry(final, is_leased=bool(leased))


def _has_secret_static_address(final: FinalConfig, links: Sequence[LinkSettings]) -> bool:
    if not any(has_placeholder(patch.text) for patch in final.patches):
        return False
    entries = (
        *final.all_at(*INTERFACES, "*", "addresses", "*"),
        *final.all_at(*INTERFACES, "*", "vlans", "*", "addresses", "*"),
    )
    has_sample = any(is_sample(str(address)) for link in links for address in link.addresses)
    return has_sample or any(has_placeholder(text) for _, _, text in entries)


def _is_configured_elsewhere(final: FinalConfig) -> bool:
    arguments = (
        *final.topology.image_of(final.node).extra_kernel_args,
        *(final.find("machine", "install", "extraKernelArgs") or ()),
    )
    addresses = final.all_at("addresses", "*", "address", kinds=("VRFConfig",))
    return any(argument.startswith("ip=") for argument in arguments) or any(
        text.startswith(f"{final.node.address}/") for _, _, text in addresses
    )


def _may_be_primary(final: FinalConfig, link: LinkSettings, links: Sequence[LinkSettings]) -> bool:
    """Return whether a link with DHCP may be the one that is on the node network."""
    config, name = final.configuration, final.facts.link_name
    if link.name == "lo" or any(doc.name == link.name and doc.kind in _WITHOUT_UPLINK for doc in config.documents):
        return False
    is_alias = bool(link.selector) or any(config.of_kind("LinkAliasConfig"))
    is_created = any(other.created_name and other.name == link.name for other in links)
    return name in (None, link.name) or is_alias or is_created


def _is_secondary(final: FinalConfig, link: LinkSettings, links: Sequence[LinkSettings]) -> bool:
    """Return whether a link is a port of a bond or bridge, or without customLinks a VLAN or one of otherLinks."""
    if any(link.reference in other.members for other in links):
        return True
    if final.node.custom_links:
        return False
    is_vlan = link.vlan or any(other.vlan and other.created_name == link.name for other in links)
    is_selected = link.selector and any(other.port and other.dhcp for other in final.node.other_links.values())
    return bool(is_vlan or is_selected or link.name in final.node.other_links)


def _loss_by_entry(final: FinalConfig, *, is_leased: bool) -> _Loss | None:
    """Return the entry of machine.network.interfaces that most likely takes default DHCP from the node's link."""
    losses, name = [], final.facts.link_name
    for _, path, entry in final.all_at(*INTERFACES, "*"):
        members = [*(get(entry, "bond", "interfaces") or ()), *(get(entry, "bridge", "interfaces") or ())]
        is_primary = (
            (name is not None and name in (entry.get("interface"), *members))
            or entry.get("deviceSelector") == {"physical": True}
            or get(entry, "vip", "ip") in map(str, final.topology.network.vips)
        )
        has_purpose = any(map(entry.get, ("addresses", "cidr", "dhcp", "dummy", "wireguard", "ignore")))
        is_other = entry.get("interface") == "lo" or (name is not None and not entry.get("deviceSelector"))
        if is_primary or not (has_purpose or is_other):
            cause = "this entry turns off Talos's default DHCP on its link"
            losses.append(_Loss(cause, MAIN, path, is_certain=is_primary and not is_leased))
    return max(losses, key=lambda loss: loss.is_certain, default=None)


@dataclass(frozen=True)
class _Link:
    """A link or VLAN in one document. Excludes lo and dummy links, where many nodes may use the same address."""

    title: str
    path: Path
    values: dict[str, Any] = field(repr=False)

    @property
    def is_tunnel(self) -> bool:
        return "wireguard" in self.values or self.title.startswith("WireguardConfig")

    @property
    def is_isolated(self) -> bool:
        """Whether this is a bridge without ports, which connects only the node's own VMs or containers."""
        if self.title.startswith("BridgeConfig"):
            return not self.values.get("links")
        return "bridge" in self.values and not (self.values["bridge"] or {}).get("interfaces")

    @property
    def addresses(self) -> Iterator[tuple[Path, _Interface]]:
        entries = [
            ((*self.path, "addresses", at), entry) for at, entry in enumerate(self.values.get("addresses") or ())
        ]
        for path, entry in (*entries, ((*self.path, "cidr"), self.values.get("cidr"))):
            address = parse_interface(entry.get("address") if isinstance(entry, dict) else entry)
            if address:
                yield path, address


def check_pod_subnet_overlap(final: FinalConfig) -> Iterator[Finding]:
    """Reject a link address that overlaps the pod subnets, because pod traffic would leave through that link."""
    yield from _overlapping_addresses(final, "pod")


def check_service_subnet_overlap(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a link address overlaps the service subnets, because a Service could get a neighbor's address."""
    yield from _overlapping_addresses(final, "service")


def _overlapping_addresses(final: FinalConfig, owner: str) -> Iterator[Finding]:
    for link in _links(final):
        for path, address in link.addresses:
            if address.ip in final.node.addresses and address.network in final.topology.network.nodes:
                continue  # the topology's rules judge the node networks
            for subnet_owner, subnet in _cluster_subnets(final):
                if subnet_owner == owner and address.version == subnet.version and address.network.overlaps(subnet):
                    message = f"{address} overlaps the {subnet_owner} subnet {subnet}"
                    hint = "use an address in another network"
                    yield final.finding(message, hint, title=link.title, path=path, value=str(address))


def check_external_servers(final: FinalConfig) -> Iterator[Finding]:
    """Reject DNS or NTP servers that are all inside the cluster, because a node needs them before any pod runs."""
    for server_path in _SERVER_PATHS:
        servers = [(*match, _enclosing_subnet(final, match[2])) for match in final.all_at(*server_path)]
        for title, path, server, subnet in servers if all(subnet for *_, subnet in servers) else ():
            message = f"{server} is in {subnet}, but the node needs a server before any pod runs"
            yield final.finding(message, "add a server outside the cluster", title=title, path=path, value=str(server))


def _enclosing_subnet(final: FinalConfig, server: object) -> str:
    """Describe the pod or service subnet that contains a server, or return "" if it is outside the cluster."""
    address = parse_interface(server)
    subnets = _cluster_subnets(final)
    return next((f"the {owner} subnet {subnet}" for owner, subnet in subnets if address and address.ip in subnet), "")


def check_endpoint_host_entry(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a static host entry points the endpoint's hostname at an address that does not serve the API.

    The node uses the host entry and never queries DNS for that name.
    """
    network, platform = final.topology.network, final.topology.platform
    shared = {*network.vips, *final.topology.api_server.load_balancers, *platform.gateway_addresses}
    control_planes = final.topology.controlplanes
    own = {
        address
        for node in control_planes
        if node == final.node or len(control_planes) == 1
        for address in node.addresses
    }
    for path, entry in all_at(final.configuration.fields, *_HOST_ENTRIES):
        ip, names = str(entry.get("ip")), entry.get("aliases") or []
        address = parse_interface(ip)
        if not shared or address is None or final.topology.endpoint.host not in map(str.lower, names):
            continue
        if address.ip not in shared | own and not (final.node.is_controlplane and address.ip.is_loopback):
            message = f"maps the endpoint hostname {final.topology.endpoint.host} to the wrong address {address.ip}"
            hint = f"remove the hostname, or map it to {' or '.join(sorted(map(str, shared)))}"
            yield final.finding(message, hint, path=(*path, "ip"), value=ip)


def check_route_gateways(final: FinalConfig) -> Iterator[Finding]:
    """Reject a route whose IPv4 gateway is outside the link's networks, because the kernel does not add it.

    IPv6 is not checked: router advertisements add prefixes that are in no config. A VRF is not checked either, because
    its gateways are on its member links.
    """
    dhcp_links = {document.name for document in final.configuration.documents if document.kind in _DHCP_KINDS}
    for link in _links(final):
        networks = [address.network for _, address in link.addresses]
        is_vrf = link.title.startswith("VRFConfig")
        if not networks or is_vrf or link.values.get("dhcp") or link.values.get("name") in dhcp_links:
            continue
        routes = [
            (path, route, parse_interface(route.get("gateway"))) for path, route in all_at(link.values, "routes", "*")
        ]
        direct = (
            parse_interface(route.get("network") or route.get("destination"))
            for _, route, gateway in routes
            if not gateway
        )
        reachable = [
            network for network in (*networks, *(target.network for target in direct if target)) if network.version == 4
        ]
        for path, _, router in routes:
            if router and router.version == 4 and reachable and not any(router.ip in network for network in reachable):
                if _has_secret_address(final, link):
                    continue
                message = f"gateway {router.ip} is not in any network of its link"
                hint = "use a gateway that the link can reach, or give the link an address in the gateway's network"
                gateway_path = (*link.path, *path, "gateway")
                yield final.finding(message, hint, title=link.title, path=gateway_path, value=str(router.ip))


def check_unusable_addresses(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a link address, gateway or server in a patch that the same key of the stack file would reject.

    These are the network and broadcast address, a link's own address as its gateway, a loopback address as a server,
    and only IPv4 servers for a node without IPv4.
    """
    for title, path, address, problem in (*_unusable_on_links(final), *_unusable_servers(final)):
        yield final.finding(f"{address} {problem}", "use another address", title=title, path=path, value=str(address))


def _unusable_on_links(final: FinalConfig) -> Iterator[tuple[str, Path, object, str]]:
    for link in _links(final):
        networks = [address.network for _, address in link.addresses]
        for path, address in link.addresses:
            # WireGuard has no broadcasts, and IPv6 hosts often have the first address of their network.
            if address.version == 4 and not link.is_tunnel and (problem := _reserved_in(networks, address)):
                yield link.title, path, address, problem
        for path, text in all_at(link.values, "routes", "*", "gateway"):
            if not (gateway := parse_interface(text)):
                continue
            is_own = any(gateway.ip == address.ip for _, address in link.addresses)
            if problem := "is the link's own address" if is_own else _reserved_in(networks, gateway):
                yield link.title, (*link.path, *path), gateway.ip, problem


def _unusable_servers(final: FinalConfig) -> Iterator[tuple[str, Path, object, str]]:
    networks = final.topology.network.nodes
    addresses = (*final.node.every_address, *(address for link in _links(final) for _, address in link.addresses))
    lacks_ipv4 = all(address.version == 6 for address in addresses)
    for server_path in _SERVER_PATHS:
        servers = [(title, path, parse_interface(text)) for title, path, text in final.all_at(*server_path)]
        are_all_ipv4 = all(server and server.version == 4 for _, _, server in servers)
        for title, path, server in servers:
            if server is None:
                continue
            if server.ip.is_loopback and not any(network.is_loopback for network in networks):
                yield title, path, server.ip, "is a loopback address"
            elif lacks_ipv4 and are_all_ipv4:
                yield title, path, server.ip, "is IPv4, but the node has only IPv6 addresses"
            elif problem := _reserved_in(networks, server):
                yield title, path, server.ip, problem


def _reserved_in(networks: Sequence[IPv4Network | IPv6Network], address: _Interface) -> str:
    """Say that an address is reserved in one of the networks, or return an empty string."""
    network = next((network for network in networks if is_reserved_in(network, address.ip)), None)
    return f"is the network or broadcast address of {network}" if network else ""


def _has_secret_address(final: FinalConfig, link: _Link) -> bool:
    if has_placeholder(str(link.values.get("addresses"))):
        return True
    return any(final.is_secret_at(link.title, path, address) for path, address in link.addresses)


def check_duplicate_addresses(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject an address that is assigned to two nodes, as happens when a shared patch sets it."""
    first: dict[object, FinalConfig] = {}
    for final in finals:
        has_bridge_ports = any(final.all_at(*_DEVICES, "bridgePort"))
        for link in _links(final):
            if link.is_isolated and not has_bridge_ports:
                continue
            for path, address in link.addresses:
                is_node_network = final.topology.network.network_of(address.ip) is not None
                other = first.setdefault(address.ip, final)
                # A VPN provider may assign the same address to all its clients.
                is_vpn_client = address.network.num_addresses == 1 and link.is_tunnel
                if other is final or is_node_network or address.ip.is_link_local or is_vpn_client:
                    continue
                message = f"{address.ip} is also assigned to {other.node.name}"
                hint = "give each node its own address, with otherLinks in the stack file or with a patch in node/"
                finding = final.finding(message, hint, title=link.title, path=path, value=str(address))
                if not final.is_about_placeholder(finding):
                    yield finding


def _cluster_subnets(final: FinalConfig) -> list[tuple[str, IPv4Network | IPv6Network]]:
    network = final.topology.network
    pods = [("pod", subnet) for subnet in network.pod_subnets]
    return pods + [("service", subnet) for subnet in network.service_subnets]


def _links(final: FinalConfig) -> Iterator[_Link]:
    for title, path, device in final.all_at(*_DEVICES):
        if not device.get("dummy") and not _LOCAL_LINK.fullmatch(device.get("interface") or ""):
            yield _Link(title, path, device)
            yield from (_Link(title, (*path, *below), vlan) for below, vlan in all_at(device, "vlans", "*"))
    for document in final.configuration.documents:
        if document.kind in _LINK_KINDS and not _LOCAL_LINK.fullmatch(document.name):
            yield _Link(document.title, (), document.values)
