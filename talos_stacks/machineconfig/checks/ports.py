"""Check that no other bond, bridge or VRF takes the node's primary link, or a member of its bond."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.interfaces import interface_entries, links_with_members
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.documents import Entry

_LINK_ONLY_KEYS = ("addresses", "cidr", "dhcp", "vlans", "vip", "bridge", "bond")
"""Keys that a bond member cannot have."""
_HINT = "use another interface"


def check_link_members(
    node_patches: NodePatches, own: PatchPart, link: Entry, location: str, name: str | None
) -> Iterator[Finding]:
    """Report patches that reuse the primary link, or a member of its bond, in another link.

    ``own`` and ``link`` locate the primary link in the built-in patch. ``location`` and ``name`` identify the link or
    VLAN that holds the node's address.
    """
    ports, bond = _ports(link), own.location_of(link)
    for part, entry in interface_entries(node_patches):
        selector = entry.get("deviceSelector")
        bus = selector.get("busPath") if selector is not None else None
        if bus is not None and bus.text in ports and any(entry.get(key) for key in _LINK_ONLY_KEYS):
            message = f"configures {bus.text} as a separate link, but it is a member of the bond at {bond}"
            yield node_patches.finding(part, bus, message, _HINT)
        for selected in entry.items_at("bond", "deviceSelectors") if entry is not link else ():
            bus = selected.get("busPath")
            if bus is not None and bus.text in ports:
                message = f"adds {bus.text} to a second bond, but it is already a member of the bond at {bond}"
                yield node_patches.finding(part, bus, message, _HINT)
    for part, parent, members in links_with_members(node_patches):
        for port in members if part is not own else ():
            if port.text in ports:
                message = f"adds {port.text} to {parent}, but it is already a member of the bond at {bond}"
                yield node_patches.finding(part, port, message, _HINT)
            if port.text == name:
                is_routed = part.document.kind == "VRFConfig"
                effect = "its routes leave the main table" if is_routed else "it loses its own address"
                message = f"adds the primary link ({location}) to {parent}, so {effect}"
                yield node_patches.finding(part, port, message, _HINT)


def _ports(link: Entry) -> set[str]:
    """Return a bond's members: bus paths in v1alpha1, or link names in a document."""
    buses = (selector.get("busPath") for selector in link.items_at("bond", "deviceSelectors"))
    return {port.text for port in (*buses, *link.items_at("links")) if port is not None}
