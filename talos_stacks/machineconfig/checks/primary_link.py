"""Check patches against the primary link, which holds the node's address and is defined by the stack file."""

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_interface

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.addresses import parse_address
from talos_stacks.machineconfig.checks.interfaces import (
    address_entries,
    interface_entries,
    link_aliases,
    link_uses,
    links_with_members,
    named_interfaces,
    vlan_id_of,
)
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.link_settings import bond_settings
from talos_stacks.machineconfig.model import Entry
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.topology import Link
from talos_stacks.topology.links import DEFAULT_MTU, vlan_name

_LINK_ONLY_KEYS = ("addresses", "cidr", "dhcp", "vlans", "vip", "bridge", "bond")
"""Keys that a bond member cannot have."""
_HINT = "use another interface"
_MEMBER_KEYS = ("interfaces", "deviceSelectors", "links")
_LINK_KINDS = ("LinkConfig", "BondConfig", "VLANConfig")
_DEFAULT_DESTINATIONS = ("", "0.0.0.0/0", "::/0")
_DEFAULT_METRICS = ("", "0", "1024")
"""The spellings of the metric that Talos gives a route by default."""


@dataclass(frozen=True)
class _PrimaryLink:
    """The primary link in the built-in patch. ``holder`` has the node's address: the link itself, or its VLAN."""

    part: PatchPart
    entry: Entry
    holder_part: PatchPart
    holder: Entry

    @property
    def location(self) -> str:
        return self.holder_part.location_of(self.holder)


def _check_link_members(node_patches: NodePatches, primary: _PrimaryLink) -> Iterator[Finding]:
    yield from _reused_members(node_patches, primary.part, primary.entry)
    for part, parent, members in links_with_members(node_patches):
        for port in members if part is not primary.part else ():
            if port.text == _holder_name(node_patches):
                is_routed = part.document.kind == "VRFConfig"
                effect = "its routes leave the main table" if is_routed else "it loses its own address"
                message = f"adds the primary link ({primary.location}) to {parent}, so {effect}"
                yield node_patches.finding(part, port, message, _HINT)


def _reused_members(node_patches: NodePatches, own: PatchPart, link: Entry) -> Iterator[Finding]:
    ports, bond = _ports(link), own.location_of(link)
    for part, match, member in _member_aliases(node_patches, ports):
        if not own.document.kind:  # a device selector still finds a link that has an alias
            ports.add(part.document.name)
        elif "%d" not in part.document.name or part.document.name < max(ports, default=""):  # applied by name
            message = f"{part.title} selects {member}, but a link has only one alias, and the bond at {bond} needs it"
            yield node_patches.finding(part, match, message, "make the selector match only other links")
    for part, port in _separate_links(node_patches):
        if port.text in ports:
            message = f"configures {port.text} as a separate link, but it is a member of the bond at {bond}"
            yield node_patches.finding(part, port, message, _HINT)
    for part, parent, port in _other_members(node_patches, own, link):
        if port.text in ports:
            message = f"adds {port.text} to {parent}, but it is already a member of the bond at {bond}"
            yield node_patches.finding(part, port, message, _HINT)


def _other_members(node_patches: NodePatches, own: PatchPart, link: Entry) -> Iterator[tuple[PatchPart, str, Entry]]:
    """Yield the bus path or name of each member of another bond, bridge or VRF, with that link's display name."""
    for part, entry in interface_entries(node_patches):
        for selected in entry.items_at("bond", "deviceSelectors") if entry is not link else ():
            if bus := selected.get("busPath"):
                yield part, "a second bond", bus
    for part, parent, members in links_with_members(node_patches):
        if part is not own:
            yield from ((part, parent, port) for port in members)


def _ports(link: Entry) -> set[str]:
    """Return a bond's members: bus paths in v1alpha1, or link names in a document."""
    buses = (selector.get("busPath") for selector in link.items_at("bond", "deviceSelectors"))
    return {port.text for port in (*buses, *link.items_at("links")) if port is not None}


def _member_aliases(node_patches: NodePatches, ports: set[str]) -> Iterator[tuple[PatchPart, Entry, str]]:
    """Yield each alias that selects a member of the bond and is not in ``ports``, with the member's bus path.

    Talos skips an alias that matches several links, unless its name is a pattern (network/link_alias_config.go).
    """
    link = node_patches.link
    if link is None or link.bond is None:
        return
    for name, (part, match) in link_aliases(node_patches).items():
        members = [member for member in link.bond.members if _selects(match.text, member)]
        if members and name not in ports and (len(members) == 1 or "%d" in name):
            yield part, match, members[0]


def _selects(expression: str, bus_path: str) -> bool:
    """Return whether a selector certainly matches the link at a bus path, or asks for that bus path."""
    result = evaluate(expression, link={"bus_path": bus_path})
    if result is None:
        return evaluate(expression, link={"bus_path": ""}) is False
    return result


def _separate_links(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the bus path or name of each link that gets something which a bond member cannot have."""
    for part, entry in interface_entries(node_patches):
        bus = entry.get("deviceSelector", "busPath")
        if bus is not None and any(entry.get(key) for key in _LINK_ONLY_KEYS):
            yield part, bus
    for part, name in link_uses(node_patches):
        if part.document.kind != "LinkConfig" or part.document.root.get("addresses"):
            yield part, name


def check_primary_link(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a patch that changes the MTU, bond, address, default route or DHCP of the link with the node's address.

    It also rejects disabling that link, making it a member of another link, and reusing a member of its bond.
    """
    primary, link = _find_primary_link(node_patches), node_patches.link
    if primary is None or node_patches.node.custom_links:
        return
    yield from _check_link_members(node_patches, primary)
    for part, entry, name in _named_links(node_patches):
        is_the_link = name.text == node_patches.interface
        if entry in (primary.entry, primary.holder) or not (is_the_link or name.text == _holder_name(node_patches)):
            continue
        ignored = f"makes Talos ignore the primary link ({primary.location}), leaving it without an address"
        yield from _flag_findings(node_patches, part, entry, "ignore", ignored, value=True)
        turned_off = f"takes down the primary link ({primary.location}), which holds the node's address"
        yield from _flag_findings(node_patches, part, entry, "up", turned_off, value=False)
        if is_the_link and link is not None:
            location = primary.part.location_of(primary.entry)
            yield from _mtu_findings(node_patches, location, part, entry, link.mtu or DEFAULT_MTU, "the link's mtu")
            yield from _bond_findings(node_patches, primary, part, entry, link)
        for holder in _holders(node_patches, part, entry, name.text):
            yield from _address_findings(node_patches, primary, part, holder)
            yield from _default_route_findings(node_patches, primary, part, holder)
            if link is not None and link.vlan is not None:
                mtu = link.vlan.mtu or link.mtu or DEFAULT_MTU
                yield from _mtu_findings(node_patches, primary.location, part, holder, mtu, "the link's vlan.mtu")
                address = node_patches.facts.address_with_prefix
                message = (
                    f"enables DHCP on the primary link ({primary.location}), which gets {address} from the stack file"
                )
                yield from _flag_findings(node_patches, part, holder, "dhcp", message, value=True)


def _named_links(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry, Entry]]:
    """Yield each named link with its name: machine.network.interfaces entries first, then documents."""
    yield from named_interfaces(node_patches)
    if "link-documents" not in node_patches.topology.versions.documents:  # see interface-in-two-forms
        return
    for part in node_patches.of_kind(*_LINK_KINDS):
        name = part.document.root.get("name")
        if name is not None:
            yield part, part.document.root, name


def _find_primary_link(node_patches: NodePatches) -> _PrimaryLink | None:
    """Find the first entry that assigns the node's address, or the link's first entry if DHCP assigns it."""
    address, leases, link = node_patches.facts.address_with_prefix, node_patches.topology.platform.leases, None
    for part, entry, name in _named_links(node_patches):
        if name.text == node_patches.interface:
            link = link or (part, entry)
        for holder in _holders(node_patches, part, entry, name.text):
            if link is not None and (leases or address in {item.text for item in address_entries(holder)}):
                return _PrimaryLink(*link, part, holder)
    return None


def _holders(node_patches: NodePatches, part: PatchPart, entry: Entry, name: str) -> list[Entry]:
    """Return the parts of a link's entry that can hold the node's address."""
    link = node_patches.link
    if name == _holder_name(node_patches):
        return [entry]
    if part.document.kind or link is None or link.vlan is None or name != link.name:
        return []
    return [vlan for vlan in entry.items_at("vlans") if vlan_id_of(vlan) == link.vlan.id]


def _holder_name(node_patches: NodePatches) -> str | None:
    """Return Talos's name for the link that holds the node's address."""
    link = node_patches.link
    return vlan_name(link.name, link.vlan.id) if link and link.vlan else node_patches.interface


def _mtu_findings(
    node_patches: NodePatches, location: str, part: PatchPart, entry: Entry, expected: int, key: str
) -> Iterator[Finding]:
    mtu = entry.get("mtu")
    if mtu is not None and mtu.text not in ("", str(expected)):
        message = f"sets MTU {part.format_value(mtu)} on the primary link ({location}), which has MTU {expected}"
        yield node_patches.finding(part, mtu, message, f"set {key} in the stack file instead")


def _bond_findings(
    node_patches: NodePatches, primary: _PrimaryLink, part: PatchPart, entry: Entry, link: Link
) -> Iterator[Finding]:
    """Report bond options that differ from the stack file. Options that the stack file cannot set are allowed."""
    bond = entry if part.document.kind else entry.get("bond")
    if bond is None or link.bond is None:
        return
    options = bond_settings(link.bond)
    options["bondMode"] = options["mode"]
    for option in bond.keys:
        key = str(option.path[-1])
        overrides = key in _MEMBER_KEYS or (key in options and str(options[key]) != option.text)
        if overrides and not option.is_empty:
            message = f"overrides {part.format_key(option)} of the bond at {primary.part.location_of(primary.entry)}"
            yield node_patches.finding(part, option, message, "set it in the link's bond in the stack file instead")


def _address_findings(
    node_patches: NodePatches, primary: _PrimaryLink, part: PatchPart, holder: Entry
) -> Iterator[Finding]:
    """Report a second IPv4 address on a static link. The address check covers addresses in the node networks."""
    for item in () if node_patches.topology.platform.leases else address_entries(holder):
        address = parse_address(item.text)
        if address is None or address.version == 6:
            continue
        is_in_node_network = address != node_patches.node.address and node_patches.topology.network.network_of(address)
        if is_in_node_network or str(ip_interface(item.text)) == node_patches.facts.address_with_prefix:
            continue
        message = (
            f"adds {part.format_value(item)} to the primary link ({primary.location}),"
            f" which has {node_patches.facts.address_with_prefix}"
        )
        yield node_patches.finding(part, item, message, "remove it, or put it on another interface or VLAN")


def _flag_findings(
    node_patches: NodePatches, part: PatchPart, entry: Entry, key: str, message: str, *, value: bool
) -> Iterator[Finding]:
    """Report a boolean key that has ``value``."""
    switch = entry.get(key)
    if switch is not None and parse_boolean(switch.text) is value:
        yield node_patches.finding(part, switch, message, "remove it")


def _default_route_findings(
    node_patches: NodePatches, primary: _PrimaryLink, part: PatchPart, holder: Entry
) -> Iterator[Finding]:
    for family, first in _default_gateways(primary.holder):
        for other_family, gateway in _default_gateways(holder):
            if other_family == family and gateway.text != first.text:
                message = (
                    f"adds a second default route via {part.format_value(gateway)} to the primary link"
                    f" ({primary.location}), whose gateway is {first.text}"
                )
                hint = "set the gateway in the stack file instead, or give the route a metric above 1024"
                yield node_patches.finding(part, gateway, message, hint)


def _default_gateways(holder: Entry) -> Iterator[tuple[int, Entry]]:
    """Yield the IP version and gateway of each default route that has the default metric."""
    for route in holder.items_at("routes"):
        network, gateway = route.get("network") or route.get("destination"), route.get("gateway")
        metric = route.get("metric")
        is_default = network is None or network.text in _DEFAULT_DESTINATIONS
        has_default_metric = metric is None or metric.text in _DEFAULT_METRICS
        if is_default and has_default_metric and gateway is not None and (address := parse_address(gateway.text)):
            yield address.version, gateway
