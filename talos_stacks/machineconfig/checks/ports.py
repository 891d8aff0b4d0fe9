"""Ports of bonds and bridges: none is the link of the node's address, or a port of the bond that it is."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.interfaces import entries, with_ports
from talos_stacks.machineconfig.checks.node_patches import Part, Subject
from talos_stacks.machineconfig.documents import Entry

_OF_A_LINK = ("addresses", "cidr", "dhcp", "vlans", "vip", "bridge", "bond")
"""What a port of a bond has not."""
_CURE = "take another interface"


def takes_the_link(subject: Subject, own: Part, link: Entry, place: str, name: str | None) -> Iterator[Finding]:
    """What takes a link of the program's own patch, or a port of it, as a port of its own, which has no address.

    `place` and `name` are those of the link or VLAN that holds the node's address.
    """
    ports, bond = _ports(link), own.place_of(link)
    for part, entry in entries(subject):
        selector = entry.get("deviceSelector")
        bus = selector.get("busPath") if selector is not None else None
        if bus is not None and bus.text in ports and any(entry.get(key) for key in _OF_A_LINK):
            message = f"configures {bus.text}, a port of the bond of {bond}, as a link of its own"
            yield subject.finding(part, bus, message, _CURE)
        for selected in entry.listed("bond", "deviceSelectors") if entry is not link else ():
            bus = selected.get("busPath")
            if bus is not None and bus.text in ports:
                message = f"makes {bus.text} a port of a second bond: {bond} has it already"
                yield subject.finding(part, bus, message, _CURE)
    for part, taker, taken in with_ports(subject):
        for port in taken if part is not own else ():
            if port.text in ports:
                message = f"makes {port.text} a port of {taker}: {bond} has it already"
                yield subject.finding(part, port, message, _CURE)
            if port.text == name:
                is_routed = part.document.kind == "VRFConfig"
                loses = "its routes leave the main table" if is_routed else "a port has no address of its own"
                message = f"makes the link of {place} a port of {taker}, and {loses}"
                yield subject.finding(part, port, message, _CURE)


def _ports(link: Entry) -> set[str]:
    """The ports of a bond: their bus paths, or their names in a document."""
    buses = (selector.get("busPath") for selector in link.listed("bond", "deviceSelectors"))
    return {port.text for port in (*buses, *link.listed("links")) if port is not None}
