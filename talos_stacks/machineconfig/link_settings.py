"""Read the links of a machine config, whether they are entries of machine.network.interfaces or documents."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_interface
from typing import Any

from talos_stacks.machinery import Configuration
from talos_stacks.topology.link import vlan_name

INTERFACES = ("machine", "network", "interfaces")
_ADDRESSED_KINDS = ("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "DummyLinkConfig", "WireguardConfig")
LINK_KINDS = (*_ADDRESSED_KINDS, "LinkAliasConfig", "DHCPv4Config", "DHCPv6Config", "Layer2VIPConfig", "VRFConfig")
"""The documents that replace machine.network.interfaces."""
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
        """How the config refers to the link."""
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
        elif document.kind == "Layer2VIPConfig":
            yield LinkSettings(values.get("link", ""), vip=document.name)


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
    addresses = []
    for text in filter(None, texts):
        try:
            addresses.append(ip_interface(str(text)))
        except ValueError:  # a secret, or an error that Talos's validation reports
            continue
    return tuple(addresses)


def _gateways(link: Mapping[str, Any], destination: str) -> tuple[str, ...]:
    routes = [
        route
        for route in link.get("routes") or ()
        if route and route.get("gateway") and route.get(destination) in _DEFAULT_DESTINATIONS
    ]
    return tuple(route["gateway"] for route in sorted(routes, key=lambda route: route.get("metric") or DEFAULT_METRIC))
