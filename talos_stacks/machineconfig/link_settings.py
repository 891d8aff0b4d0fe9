"""Read and write the links of a machine config, whether they are entries of machine.network.interfaces or documents."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface
from typing import Any

from talos_stacks.machineconfig.addresses import parse_interface
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get
from talos_stacks.topology import Node
from talos_stacks.topology.links import Addressed, Bond, OtherLink, SelectedPort, vlan_name
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

INTERFACES = ("machine", "network", "interfaces")
VIRTUAL_KINDS = ("MacVLANConfig", "VXLANConfig")
"""The documents that create a link on a parent, without being a VLAN."""
_ADDRESSED_KINDS = (
    *("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "DummyLinkConfig", "WireguardConfig"),
    *VIRTUAL_KINDS,
)
LINK_KINDS = (*_ADDRESSED_KINDS, "LinkAliasConfig", "DHCPv4Config", "DHCPv6Config", *VIP_DOCUMENTS, "VRFConfig")
"""The documents that replace machine.network.interfaces."""
STOPS_DEFAULT_DHCP = tuple(kind for kind in LINK_KINDS if kind not in ("LinkAliasConfig", *VIP_DOCUMENTS))
"""With one of these, Talos starts no DHCP client of its own on any link."""
KIND_BY_INTERFACE_KEY = {
    "bond": "BondConfig",
    "bridge": "BridgeConfig",
    "wireguard": "WireguardConfig",
    "dummy": "DummyLinkConfig",
}
"""The document for an entry of machine.network.interfaces that has one of these keys."""
_DEFAULT_DESTINATIONS = ("0.0.0.0/0", "::/0", "", None)
DEFAULT_METRIC = 1024
LinkReference = str | Mapping[str, Any]
"""A link's name or alias, or a device selector."""
_DHCP_ROUTE_METRIC = 2048
"""The metric of a default route from DHCP. It ranks below the node's own default route, which has 1024."""
_SELECTORS = {"mac": "hardwareAddr", "bus_path": "busPath", "driver": "driver"}
_CEL_FIELDS = {"mac": "mac(link.hardware_addr)", "bus_path": "link.bus_path", "driver": "link.driver"}


@dataclass(frozen=True)
class LinkSettings:
    """What one entry, VLAN or document sets on a link."""

    name: str
    """The link's name or alias, or that of a VLAN entry's interface. It is empty for an entry with a selector."""
    addresses: tuple[IPv4Interface | IPv6Interface, ...] = ()
    gateways: tuple[str, ...] = ()
    """The gateways of the default routes, the preferred one first."""
    vip: str = ""
    dhcp: bool = False
    is_port: bool = False
    """Whether the name is that of a physical port, rather than of an alias, a bond, a bridge or a VLAN."""
    selector: Mapping[str, Any] | None = None
    created_name: str = ""
    """The link's name if Talos creates it, as it does a bond or a VLAN."""
    vlan: int = 0
    parent: LinkReference = ""
    """The link that a VLAN is on."""
    members: tuple[LinkReference, ...] = ()
    """The ports of a bond or a bridge."""
    mtu: int = 0
    routes: tuple[tuple[str, str], ...] = ()
    """The destination and gateway of each route that has a gateway. A default route has an empty destination."""
    is_ignored: bool = False

    @property
    def reference(self) -> LinkReference:
        return self.selector or self.name


def link_settings(config: Configuration) -> Iterator[LinkSettings]:
    """Yield the settings of each link. Several may have the same name."""
    for device in config.find(*INTERFACES) or ():
        yield from _interface_settings(device)
    aliases = {document.name for document in config.of_kind("LinkAliasConfig")}
    for document in config.documents:
        values = document.values
        if document.kind in _ADDRESSED_KINDS:
            addresses = _parse_addresses(*(entry.get("address") for entry in values.get("addresses") or () if entry))
            is_port = document.kind == "LinkConfig" and document.name not in aliases
            yield LinkSettings(
                document.name,
                addresses,
                _gateways(values, "destination"),
                is_port=is_port,
                created_name="" if document.kind == "LinkConfig" else document.name,
                vlan=values.get("vlanID", 0),
                parent=values.get("parent", ""),
                members=tuple(values.get("links") or ()),
                mtu=values.get("mtu", 0),
                routes=tuple(_routes(values, "destination")),
            )
        elif document.kind == "DHCPv4Config":
            yield LinkSettings(document.name, dhcp=True)
        elif document.kind in VIP_DOCUMENTS:
            yield LinkSettings(values.get("link", ""), vip=document.name)


def created_links(config: Configuration) -> set[str]:
    names = {link.created_name for link in link_settings(config) if not link.is_ignored}
    names |= {document.name for document in config.of_kind("VRFConfig")}
    for document in config.of_kind("VethConfig"):
        names |= {document.name, get(document.values, "peer", "name")}
    return names


def required_links(config: Configuration) -> Iterator[LinkReference]:
    """Yield the links that must exist for a config to work: ports, aliases and `created_links`."""
    for link in link_settings(config):
        if not link.is_ignored:
            yield from (link.parent or link.reference, *link.members)


def _interface_settings(device: Mapping[str, Any]) -> Iterator[LinkSettings]:
    name, selector = device.get("interface", ""), device.get("deviceSelector")
    is_logical = any(map(device.get, KIND_BY_INTERFACE_KEY))
    for part in filter(None, (device, *(device.get("vlans") or ()))):
        vlan, group = part.get("vlanId", 0), part.get("bond") or part.get("bridge") or {}
        yield LinkSettings(
            name,
            _parse_addresses(*(part.get("addresses") or ()), part.get("cidr")),
            _gateways(part, "network"),
            (part.get("vip") or {}).get("ip", ""),
            bool(part.get("dhcp")) and (part.get("dhcpOptions") or {}).get("ipv4") is not False,
            is_port=part is device and not is_logical,
            selector=selector,
            created_name=vlan_name(name, vlan) if vlan else name if is_logical else "",
            vlan=vlan,
            parent=(selector or name) if vlan else "",
            members=tuple(group.get("deviceSelectors") or group.get("interfaces") or ()),
            mtu=part.get("mtu", 0),
            routes=tuple(_routes(part, "network")),
            is_ignored=bool(device.get("ignore")),
        )


def _routes(link: Mapping[str, Any], key: str) -> Iterator[tuple[str, str]]:
    for route in filter(None, link.get("routes") or ()):
        for gateway in _parse_addresses(route.get("gateway")):
            networks = [address.network for address in _parse_addresses(route.get(key))]
            if not gateway.ip.is_unspecified:
                yield next((str(network) for network in networks if network.prefixlen), ""), str(gateway.ip)


def _parse_addresses(*texts: object) -> tuple[IPv4Interface | IPv6Interface, ...]:
    return tuple(address for text in texts if text and (address := parse_interface(text)))


def _gateways(link: Mapping[str, Any], destination: str) -> tuple[str, ...]:
    routes = [
        route
        for route in link.get("routes") or ()
        if route and route.get("gateway") and route.get(destination) in _DEFAULT_DESTINATIONS
    ]
    return tuple(route["gateway"] for route in sorted(routes, key=lambda route: route.get("metric") or DEFAULT_METRIC))


def bond_members(bond: Bond, prefix: str = "port") -> list[dict[str, str]]:
    """Return a generated name and a CEL selector for each member of a bond."""
    return [
        {"name": f"{prefix}{number}", "selector": f"link.bus_path == {json.dumps(port)}"}
        for number, port in enumerate(bond.members)
    ]


def bond_settings(bond: Bond, ports: list[dict[str, str]] | None = None) -> dict[str, object]:
    """Return a bond's options under Talos's names. With ``ports``, use the BondConfig document format."""
    options: dict[str, object] = bond.model_dump(by_alias=True, exclude_none=True, exclude={"members"})
    if ports is None:
        return options
    mode = options.pop("mode")
    defaults = {"updelay": 0, "downdelay": 0}  # the kernel defaults
    return {"links": [port["name"] for port in ports], "bondMode": mode, **options, **defaults}


def as_interfaces(node: Node) -> list[dict[str, Any]]:
    return [_interface(name, link) for name, link in node.other_links.items()]


def _interface(name: str, link: OtherLink) -> dict[str, Any]:
    port = {_SELECTORS[key]: value for key, value in _selector_terms(link.port)} if link.port else {}
    bond, bridge = link.bond, link.bridge
    vlans = [{"vlanId": vlan.id, **_fields(vlan)} for vlan in link.vlans]
    return {
        **({"deviceSelector": port} if port else {"interface": name}),
        **({"bond": _with_selectors(bond)} if bond else {}),
        **({"bridge": {"interfaces": [*bridge.ports], "stp": {"enabled": bridge.stp}}} if bridge else {}),
        **({"dummy": True} if link.dummy else {}),
        **_fields(link),
        **({"vlans": vlans} if vlans else {}),
    }


def _with_selectors(bond: Bond) -> dict[str, object]:
    return {"deviceSelectors": [{"busPath": port} for port in bond.members], **bond_settings(bond)}


def _fields(link: Addressed) -> dict[str, Any]:
    dhcp = {"dhcp": True, "dhcpOptions": {"routeMetric": _DHCP_ROUTE_METRIC}} if link.dhcp else {}
    routes = [{"network": str(route.to), "gateway": str(route.via)} for route in link.routes]
    return {
        **({"mtu": link.mtu} if link.mtu else {}),
        **dhcp,
        **({"addresses": [*map(str, link.addresses)]} if link.addresses else {}),
        **({"routes": routes} if routes else {}),
    }


def as_documents(node: Node, primary: str | None) -> Iterator[dict[str, Any]]:
    """Yield the documents for a node's additional links. For the ``primary`` link, yield only its extra VLANs."""
    for name, link in node.other_links.items():
        if link.port:
            match = " && ".join(
                f"{_CEL_FIELDS[key]} == {json.dumps(value)}" for key, value in _selector_terms(link.port)
            )
            yield _alias(name, match)
        ports = bond_members(link.bond, f"{name}-port") if link.bond else []
        yield from (_alias(port["name"], port["selector"]) for port in ports)
        if name != primary:
            kind, options = _kind(link, ports)
            yield from _document({"kind": kind, "name": name, **options}, link)
        for vlan in link.vlans:
            head = {"kind": "VLANConfig", "name": vlan_name(name, vlan.id), "parent": name, "vlanID": vlan.id}
            yield from _document(head, vlan)


def _alias(name: str, match: str) -> dict[str, Any]:
    return {"kind": "LinkAliasConfig", "name": name, "selector": {"match": match}}


def _kind(link: OtherLink, ports: list[dict[str, str]]) -> tuple[str, dict[str, Any]]:
    if link.bond:
        return "BondConfig", bond_settings(link.bond, ports)
    if link.bridge:
        return "BridgeConfig", {"links": [*link.bridge.ports], "stp": {"enabled": link.bridge.stp}}
    return "DummyLinkConfig" if link.dummy else "LinkConfig", {}


def _document(head: Mapping[str, Any], link: Addressed) -> Iterator[dict[str, Any]]:
    routes = [{"destination": str(route.to), "gateway": str(route.via)} for route in link.routes]
    yield {
        **head,
        **({"mtu": link.mtu} if link.mtu else {}),
        **({"addresses": [{"address": str(address)} for address in link.addresses]} if link.addresses else {}),
        **({"routes": routes} if routes else {}),
    }
    if link.dhcp:
        yield {"kind": "DHCPv4Config", "name": head["name"], "routeMetric": _DHCP_ROUTE_METRIC}


def _selector_terms(port: SelectedPort) -> Iterator[tuple[str, str]]:
    """Yield a port's selector terms. MAC addresses are lowercased, because Talos compares them as text."""
    terms = ((key, value) for key, value in port if value is not None)
    return ((key, value.lower() if key == "mac" else value) for key, value in terms)
