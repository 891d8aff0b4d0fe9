"""The network links that a configuration declares, in either format.

Source: Talos v1.13.9, controllers/network/link_config.go and device_config.go.
"""

import hashlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from talos_stacks.machinery.checks.problems import is_address, is_prefix
from talos_stacks.simulator.machine.documents import Document, bare_address, section

_LOOPBACK = "lo"
_KINDS = {
    **dict.fromkeys(("LinkConfig", "DHCPv4Config", "DHCPv6Config"), ""),
    "BondConfig": "bond",
    "BridgeConfig": "bridge",
    "DummyLinkConfig": "dummy",
    "VethConfig": "veth",
    "VLANConfig": "vlan",
    "VRFConfig": "vrf",
    "WireguardConfig": "wireguard",
}
_SELECTOR_FIELDS = {
    "busPath": "link.bus_path",
    "driver": "link.driver",
    "hardwareAddr": "mac(link.hardware_addr)",
    "pciID": "link.pciid",
    "permanentAddr": "mac(link.permanent_addr)",
}


@dataclass(frozen=True)
class Selector:
    """A CEL expression that selects ports."""

    match: str


Reference = str | Selector
"""The name or alias of a link, or a selector."""


@dataclass(frozen=True)
class Link:
    """One declared link. A port has no ``kind``, and a VLAN on a selected port has no ``name``.

    Attributes:
        routes: The destination and the gateway of each route. Either may be empty.
    """

    name: Reference
    kind: str = ""
    mtu: int = 0
    addresses: Sequence[str] = ()
    routes: Sequence[tuple[str, str]] = ()
    members: Sequence[Reference] = ()
    parent: Reference = ""
    vlan: int = 0
    vip: str = ""
    dhcp: bool = False


def declared(documents: Sequence[Document]) -> Iterator[Link]:
    """Yield the links. Several entries may describe the same link."""
    for document in documents:
        for interface in section(section(document.get("machine")).get("network")).get("interfaces") or ():
            if interface and not interface.get("ignore"):
                yield from _legacy_links(interface)
        if (kind := document.get("kind")) in _KINDS:
            yield from (_link(entry, kind) for entry in (document, document.get("peer")) if entry)


def aliases(documents: Sequence[Document]) -> dict[str, Selector]:
    """Return the selector of each link alias. A name with ``%d`` numbers all ports that match."""
    configs = (document for document in documents if document.get("kind") == "LinkAliasConfig")
    return {document["name"]: Selector(document["selector"]["match"]) for document in configs}


def addresses(documents: Sequence[Document]) -> tuple[str, ...]:
    """Return the static addresses, without prefix lengths.

    Dummy and loopback links are skipped: several machines may have the same address on one, and all of them run on one
    host. The lab has no tunnels or VRFs either.
    """
    links = (link for link in declared(documents) if link.kind not in ("dummy", "veth", "vrf", "wireguard"))
    return tuple(bare_address(address) for link in links if link.name != _LOOPBACK for address in link.addresses)


def loopback_addresses(documents: Sequence[Document]) -> tuple[str, ...]:
    """Return the static addresses of the loopback link, without prefix lengths."""
    links = (link for link in declared(documents) if link.name == _LOOPBACK)
    return tuple(bare_address(address) for link in links for address in link.addresses)


def vips(documents: Sequence[Document]) -> tuple[str, ...]:
    """Return the VIPs that the control plane nodes share."""
    current = (document.get("name") for document in documents if document.get("kind") == "Layer2VIPConfig")
    return tuple(str(ip) for ip in (*(link.vip for link in declared(documents)), *current) if ip)


def vlan_name(parent: str, number: int) -> str:
    """Name a VLAN of ``machine.network.interfaces`` like ``VLANLinkName`` in Talos, which reserves four digits."""
    base = parent if len(parent) <= 10 else parent[:4] + hashlib.sha256(parent.encode()).hexdigest()[:6]
    return f"{base}.{number}"


def _link(entry: Document, kind: str) -> Link:
    return Link(
        entry["name"],
        _KINDS[kind],
        entry.get("mtu", 0),
        [address["address"] for address in entry.get("addresses") or ()],
        _routes(entry, "destination"),
        entry.get("links") or (),
        entry.get("parent", ""),
        entry.get("vlanID", 0),
        dhcp=kind == "DHCPv4Config",
    )


def _legacy_links(interface: Document) -> Iterator[Link]:
    name = interface.get("interface") or _selector(section(interface.get("deviceSelector")))
    kinds = (kind for kind in ("bond", "bridge", "wireguard", "dummy") if interface.get(kind) not in (None, False))
    yield _legacy_link(interface, name, next(kinds, ""))
    if master := section(interface.get("bridgePort")).get("master"):
        yield Link(master, members=[name])
    for vlan in interface.get("vlans") or ():
        own_name = vlan_name(name, vlan.get("vlanId", 0)) if isinstance(name, str) else ""
        yield _legacy_link(vlan, own_name, "vlan", name)


def _legacy_link(entry: Document, name: Reference, kind: str, parent: Reference = "") -> Link:
    group = section(entry.get(kind))
    return Link(
        name,
        kind,
        entry.get("mtu", 0),
        entry.get("addresses") or ([entry["cidr"]] if entry.get("cidr") else []),
        _routes(entry, "network"),
        [*map(_selector, group.get("deviceSelectors") or ())] or group.get("interfaces") or (),
        parent,
        entry.get("vlanId", 0),
        section(entry.get("vip")).get("ip", ""),
        bool(entry.get("dhcp")),
    )


def _routes(entry: Document, destination: str) -> list[tuple[str, str]]:
    """Talos does not validate the routes of a VLAN, and skips those that it cannot parse (route_config.go)."""
    routes = ((route.get(destination, ""), route.get("gateway", "")) for route in entry.get("routes") or () if route)
    return [(to, hop) for to, hop in routes if (not to or is_prefix(to)) and (not hop or is_address(hop, zone=True))]


def _selector(selector: Document) -> Selector:
    terms = [
        f"glob({json.dumps(pattern.lower() if key.endswith('Addr') else pattern)}, {field})"
        for key, field in _SELECTOR_FIELDS.items()
        if (pattern := selector.get(key))
    ]
    return Selector(" && ".join([*terms, json.dumps(selector.get("physical", bool(terms)))]))
