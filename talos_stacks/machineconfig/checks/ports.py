"""Check that no other link or alias takes the node's primary link, or a member of its bond."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.interfaces import interface_entries, link_aliases, link_uses, links_with_members
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.documents import Entry
from talos_stacks.machinery.cel.evaluate import evaluate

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
    yield from _reused_members(node_patches, own, link)
    for part, parent, members in links_with_members(node_patches):
        for port in members if part is not own else ():
            if port.text == name:
                is_routed = part.document.kind == "VRFConfig"
                effect = "its routes leave the main table" if is_routed else "it loses its own address"
                message = f"adds the primary link ({location}) to {parent}, so {effect}"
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
    link = node_patches.topology.link_of(node_patches.node)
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
