"""The link that holds the node's address: the stack file describes it, and a patch only adds to it."""

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_interface

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.interfaces import address_of, named_entries, vlan_of
from talos_stacks.machineconfig.checks.network import ON
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.checks.ports import takes_the_link
from talos_stacks.machineconfig.documents import Entry
from talos_stacks.machineconfig.templates.context import DOCUMENTS
from talos_stacks.topology import Link
from talos_stacks.topology.link import ETHERNET, vlan_name

_PORTS = ("interfaces", "deviceSelectors", "links")
"""What says the ports of a bond."""
_LINKS = ("LinkConfig", "BondConfig", "VLANConfig")
_OFF = ("false", "no", "off")
_EVERYWHERE = ("", "0.0.0.0/0", "::/0")
"""The destinations of a default route."""
_METRICS = ("", "0", "1024")
"""What Talos gives a route that names no metric, however it is written."""


@dataclass(frozen=True)
class _Own:
    """What the program's own patch says of the link, and the part of it that holds the address: itself or its VLAN."""

    part: Part
    entry: Entry
    holder_part: Part
    holder: Entry

    @property
    def place(self) -> str:
        return self.holder_part.place_of(self.holder)


def leaves_the_link_as_the_stack_file_has_it(subject: Subject) -> Iterator[Finding]:
    """No patch gives the link of the node's address another MTU, bond, address, default route or DHCP, or takes it."""
    own, link = _own(subject), subject.topology.link_of(subject.node)
    if own is None:
        return
    yield from takes_the_link(subject, own.part, own.entry, own.place, _holder_name(subject))
    for part, entry, name in _described(subject):
        is_the_link = name.text == subject.topology.interface_of(subject.node)
        if entry in (own.entry, own.holder) or not (is_the_link or name.text == _holder_name(subject)):
            continue
        ignored = f"makes Talos ignore the link of {own.place}, which then has no address"
        yield from _switched(subject, part, entry, "ignore", ON, ignored)
        turned_off = f"turns the link of {own.place} off, which has an address"
        yield from _switched(subject, part, entry, "up", _OFF, turned_off)
        if is_the_link and link is not None:
            place = own.part.place_of(own.entry)
            yield from _mtu(subject, place, part, entry, link.mtu or ETHERNET, "the link's mtu")
            yield from _bond(subject, own, part, entry, link)
        for holder in _holders(subject, part, entry, name.text):
            yield from _addresses(subject, own, part, holder)
            yield from _default_route(subject, own, part, holder)
            if link is not None and link.vlan is not None:
                mtu = link.vlan.mtu or link.mtu or ETHERNET
                yield from _mtu(subject, own.place, part, holder, mtu, "the mtu of the link's vlan")
                asks = f"turns on DHCP on the link of {own.place}, which has {_own_address(subject)} from the topology"
                yield from _switched(subject, part, holder, "dhcp", ON, asks)


def _described(subject: Subject) -> Iterator[tuple[Part, Entry, Entry]]:
    """Every link that is named, with its name: entries of machine.network.interfaces, or documents after them."""
    yield from named_entries(subject)
    for part in subject.of_kind(*_LINKS) if subject.topology.versions.contract >= DOCUMENTS else ():
        name = part.document.root.get("name")
        if name is not None:
            yield part, part.document.root, name


def _own(subject: Subject) -> _Own | None:
    """The first that gives the link the node's address, or that is there where a DHCP server gives it."""
    address, leases, link = _own_address(subject), subject.topology.platform.leases, None
    for part, entry, name in _described(subject):
        if name.text == subject.topology.interface_of(subject.node):
            link = link or (part, entry)
        for holder in _holders(subject, part, entry, name.text):
            if link is not None and (leases or address in {item.text for item in _given(holder)}):
                return _Own(*link, part, holder)
    return None


def _holders(subject: Subject, part: Part, entry: Entry, name: str) -> list[Entry]:
    """What of a link's description can hold the node's address."""
    link = subject.topology.link_of(subject.node)
    if name == _holder_name(subject):
        return [entry]
    if part.document.kind or link is None or link.vlan is None or name != link.name:
        return []
    return [vlan for vlan in entry.listed("vlans") if vlan_of(vlan) == link.vlan.id]


def _holder_name(subject: Subject) -> str | None:
    """The link that holds the node's address, as Talos names it."""
    link, interface = subject.topology.link_of(subject.node), subject.topology.interface_of(subject.node)
    return vlan_name(link.name, link.vlan.id) if link is not None and link.vlan is not None else interface


def _own_address(subject: Subject) -> str:
    return subject.topology.with_prefix(subject.node.address)


def _mtu(subject: Subject, place: str, part: Part, entry: Entry, wanted: int, key: str) -> Iterator[Finding]:
    mtu = entry.get("mtu")
    if mtu is not None and mtu.text not in ("", str(wanted)):
        message = f"sets an MTU of {part.shown(mtu)} on the link of {place}, which has {wanted}"
        yield subject.finding(part, mtu, message, f"set {key} in the stack file instead")


def _bond(subject: Subject, own: _Own, part: Part, entry: Entry, link: Link) -> Iterator[Finding]:
    """What a patch says of the bond otherwise than the stack file; options that it cannot say are free."""
    bond = entry if part.document.kind else entry.get("bond")
    if bond is None or link.bond is None:
        return
    options = link.bond.model_dump(by_alias=True, exclude_none=True, exclude={"members"})
    options["bondMode"] = options["mode"]
    for option in bond.keys:
        key = str(option.path[-1])
        says = key in _PORTS or (key in options and str(options[key]) != option.text)
        if says and not option.is_empty:
            message = f"gives {part.key(option)} to the bond of {own.part.place_of(own.entry)}"
            yield subject.finding(part, option, message, "set it in the link's bond in the stack file instead")


def _addresses(subject: Subject, own: _Own, part: Part, holder: Entry) -> Iterator[Finding]:
    """A second IPv4 address beside one that is given. One of the node networks that is not the node's is another's."""
    for item in () if subject.topology.platform.leases else _given(holder):
        address = address_of(item.text)
        if address is None or address.version == 6:
            continue
        others = address != subject.node.address and subject.topology.network.network_of(address)
        if others or str(ip_interface(item.text)) == _own_address(subject):
            continue
        message = f"gives {part.shown(item)} to the link of {own.place}, which has {_own_address(subject)}"
        yield subject.finding(part, item, message, "leave it out, or put it on another interface or VLAN")


def _switched(
    subject: Subject, part: Part, entry: Entry, key: str, words: tuple[str, ...], message: str
) -> Iterator[Finding]:
    """A switch that is turned on, or off."""
    switch = entry.get(key)
    if switch is not None and switch.text.lower() in words:
        yield subject.finding(part, switch, message, "leave it out")


def _default_route(subject: Subject, own: _Own, part: Part, holder: Entry) -> Iterator[Finding]:
    """A second default route of a family that no metric puts behind the first."""
    for family, first in _default_gateways(own.holder):
        for another, gateway in _default_gateways(holder):
            if another == family and gateway.text != first.text:
                message = (
                    f"gives a second default route, through {part.shown(gateway)}, to the link of {own.place},"
                    f" whose gateway is {first.text}"
                )
                cure = "set the gateway in the stack file instead, or give the route a metric above 1024"
                yield subject.finding(part, gateway, message, cure)


def _default_gateways(holder: Entry) -> Iterator[tuple[int, Entry]]:
    """Each with its family."""
    for route in holder.listed("routes"):
        network, gateway = route.get("network") or route.get("destination"), route.get("gateway")
        metric = route.get("metric")
        is_first = (network is None or network.text in _EVERYWHERE) and (not metric or metric.text in _METRICS)
        if is_first and gateway is not None and (address := address_of(gateway.text)):
            yield address.version, gateway


def _given(holder: Entry) -> tuple[Entry, ...]:
    cidr = holder.get("cidr")
    return (*(item.get("address") or item for item in holder.listed("addresses")), *([cidr] if cidr else ()))
