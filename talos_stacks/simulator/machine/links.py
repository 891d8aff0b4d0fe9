"""The network links that a configuration declares, and the links, addresses and routes that the kernel has for them.

Source: Talos v1.13.9, controllers/network/link_config.go and device_config.go.
"""

import hashlib
import json
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface, ip_network

from talos_stacks.clients.talos.gen.resources_pb2 import LinkStatusSpec
from talos_stacks.machinery.checks.problems import is_address, is_prefix
from talos_stacks.simulator.machine.documents import Document, bare_address, section
from talos_stacks.simulator.machine.hardware import ETHERNET, Port
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

_LOOPBACK = "lo"
_KINDS = {
    **dict.fromkeys(("LinkConfig", "DHCPv4Config", "DHCPv6Config"), ""),
    "BondConfig": "bond",
    "BridgeConfig": "bridge",
    "DummyLinkConfig": "dummy",
    "MacVLANConfig": "macvlan",
    "VXLANConfig": "vxlan",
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

_MAX_LINK_NAME = 15  # the kernel's limit
_LOOPBACK_TYPE, _TUNNEL = 772, 65534  # ARPHRD_LOOPBACK and ARPHRD_NONE
_MTU = 1500
NamedLink = tuple[str, LinkStatusSpec]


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
    links = (link for link in declared(documents) if link.name == _LOOPBACK)
    return tuple(bare_address(address) for link in links for address in link.addresses)


def select_addresses(candidates: Collection[str], subnets: Iterable[str]) -> list[str]:
    """Return the addresses in some subnets, in their order. An exclusion (``!``) applies only to those before it."""
    selected: list[str] = []
    for subnet in subnets:
        network = ip_network(subnet.removeprefix("!"), strict=False)
        matching = [address for address in candidates if ip_address(address) in network]
        if subnet.startswith("!"):
            selected = [address for address in selected if address not in matching]
        else:
            selected += [address for address in matching if address not in selected]
    return selected


def vips(documents: Sequence[Document]) -> tuple[str, ...]:
    current = (document.get("name") for document in documents if document.get("kind") in VIP_DOCUMENTS)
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
    name = interface.get("interface") or device_selector(section(interface.get("deviceSelector")))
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
        [*map(device_selector, group.get("deviceSelectors") or ())] or group.get("interfaces") or (),
        parent,
        entry.get("vlanId", 0),
        section(entry.get("vip")).get("ip", ""),
        bool(entry.get("dhcp")),
    )


def _routes(entry: Document, destination: str) -> list[tuple[str, str]]:
    """Talos does not validate the routes of a VLAN, and skips those that it cannot parse (route_config.go)."""
    routes = ((route.get(destination, ""), route.get("gateway", "")) for route in entry.get("routes") or () if route)
    return [(to, hop) for to, hop in routes if (not to or is_prefix(to)) and (not hop or is_address(hop, zone=True))]


def device_selector(selector: Document) -> Selector:
    """Translate a ``deviceSelector`` of ``machine.network.interfaces``."""
    terms = [
        f"glob({json.dumps(pattern.lower() if key.endswith('Addr') else pattern)}, {field})"
        for key, field in _SELECTOR_FIELDS.items()
        if (pattern := selector.get(key))
    ]
    return Selector(" && ".join([*terms, json.dumps(selector.get("physical", bool(terms)))]))


class KernelNetwork:
    """The result of Talos's network controllers. Settings for a port that does not exist have no effect."""

    def __init__(self, documents: Sequence[Document], ports: Sequence[Port], earlier: Iterable[NamedLink] = ()) -> None:
        """``earlier`` has the links before this configuration. Talos leaves their MTUs alone unless it has new ones."""
        self._ports = ports
        self._declared = [*declared(documents)]
        self.links = {"lo": LinkStatusSpec(index=1, type=_LOOPBACK_TYPE, mtu=65536, link_state=True)}
        for port in ports:
            self.links[port.name] = LinkStatusSpec(index=len(self.links) + 1, mtu=_MTU, **port.spec)
        for alias, selector in sorted(aliases(documents).items()):
            self._assign_alias(alias, selector)
        for link in sorted(self._declared, key=lambda link: link.kind == "vlan"):
            self._create(link)
        self._existing: set[int] = set()
        for name, before in earlier:
            self._keep_mtu(name, before)
        self._applied = [(name, link) for link in self._declared for name in self._names(link) if name in self.links]
        for name, link in sorted(self._applied, key=lambda entry: (entry[1].kind != "", entry[1].kind == "vlan")):
            self._configure(self.links[name], link)

    def resolve(self, reference: Reference) -> list[str]:
        if isinstance(reference, Selector):
            return [port.name for port in self._ports if port.matches(reference.match)]
        return [name for name, link in self.links.items() if reference in (name, link.alias or name, *link.alt_names)]

    def addresses(self, own: str) -> Iterator[tuple[str, IPv4Interface | IPv6Interface]]:
        """Yield each address with its link. ``own`` comes from DHCP or the platform, unless it is static."""
        static = [(name, ip_interface(address)) for name, link in self._applied for address in link.addresses]
        yield from (("lo", ip_interface("127.0.0.1/8")), *static)
        if all(str(address.ip) != own for _, address in static):
            name = next((name for name, link in self._applied if link.dhcp), self._ports[0].name)
            yield name, ip_interface(f"{own}/{64 if ':' in own else 24}")

    def routes(self) -> Iterator[tuple[str, str]]:
        """Yield the destination and the gateway of each static route."""
        return (route for _, link in self._applied for route in link.routes)

    def unreachable_reason(self, address: str) -> str:
        """Return why the machine cannot be reached at its address, or an empty string."""
        for link in self._declared:
            if link.vip and not link.addresses and not link.dhcp:
                return "an interface with a shared address and no address of its own"
            if address not in map(bare_address, link.addresses):
                continue
            if link.kind and len(str(link.name)) > _MAX_LINK_NAME:
                return f"the kernel takes no link with the name {link.name}"
            for name in self.resolve(link.parent or link.name):
                if not self.links[name].link_state:
                    return f"{name} has none of its ports"
        return ""

    def _assign_alias(self, alias: str, selector: Selector) -> None:
        """Source: link_alias_config.go in Talos v1.13.9. A plain name needs exactly one match."""
        matches = sorted((self.links[name] for name in self.resolve(selector)), key=lambda link: link.permanent_addr)
        if len(matches) == 1 or "%d" in alias:
            for number, link in enumerate(link for link in matches if not link.alias):
                link.alias = alias.replace("%d", str(number))

    def _names(self, link: Link) -> list[str]:
        if not link.name:
            return [vlan_name(parent, link.vlan) for parent in self.resolve(link.parent)]
        return [link.name] if link.kind and isinstance(link.name, str) else self.resolve(link.name)

    def _create(self, link: Link) -> None:
        parents = [self.links[name].index for name in self.resolve(link.parent)] if link.parent else [0]
        for name, parent in zip(self._names(link), parents, strict=False):
            if name not in self.links and len(name) <= _MAX_LINK_NAME:
                self.links[name] = LinkStatusSpec(
                    index=len(self.links) + 1,
                    type=_TUNNEL if link.kind == "wireguard" else ETHERNET,
                    kind=link.kind,
                    mtu=_MTU,
                    link_index=parent,
                    link_state=link.kind not in ("bond", "bridge"),
                    vlan=LinkStatusSpec.Vlan(vid=link.vlan) if link.vlan else None,
                )

    def _keep_mtu(self, name: str, before: LinkStatusSpec) -> None:
        """A recreated link starts over, and so does a port that a bond has released."""
        link = self.links.get(name)
        if link and (link.kind, link.vlan) == (before.kind, before.vlan) and not before.master_index:
            link.mtu = before.mtu
            self._existing.add(link.index)

    def _configure(self, status: LinkStatusSpec, link: Link) -> None:
        """A VLAN starts with the MTU of its parent, and a bond passes its own to its members."""
        inherited = next((parent.mtu for parent in self.links.values() if parent.index == status.link_index), 0)
        if status.index in self._existing:  # the kernel only ever lowers it with the parent's
            inherited = min(inherited, status.mtu)
        status.mtu = link.mtu or inherited or status.mtu
        for member in (self.links[name] for reference in link.members for name in self.resolve(reference)):
            member.master_index, status.link_state = status.index, True
            if link.kind == "bond":
                member.mtu = status.mtu
