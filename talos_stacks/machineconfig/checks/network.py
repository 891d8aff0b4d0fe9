"""Check that a node gets its addresses, VIP and other network settings from the stack file."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, format_path
from talos_stacks.machineconfig.addresses import parse_address, parse_interface
from talos_stacks.machineconfig.checks.interfaces import (
    address_entries,
    interface_entries,
    named_interfaces,
    vlan_id_of,
)
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.model import PATCH, Entry
from talos_stacks.machineconfig.version_changes.conditions import SEARCH_DOMAINS
from talos_stacks.machineconfig.version_changes.table import NO_SEARCH_DOMAINS
from talos_stacks.machinery.releases.talos_features import applies_dhcp_search_domains, keeps_empty_search_domains
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.machinery.yaml.load import SequenceNode
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS


def check_node_addresses(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject an address in the node networks that the stack file does not assign to the node."""
    for part, entry in _addresses(node_patches):
        address = parse_address(entry.text)
        networks = node_patches.topology.network.nodes
        own = node_patches.node.addresses
        if address is not None and address not in own and any(address in network for network in networks):
            expected = " and ".join(map(str, own))
            message = f"sets the address {part.format_value(entry)}, but the stack file specifies {expected}"
            hint = f"remove it from the patch, or change the address of {node_patches.node.name} in the stack file"
            yield node_patches.finding(part, entry, message, hint)


def check_dhcp(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject turning DHCP on for the node's static address, or off for an address that the platform leases.

    Some platforms reserve the node's address on their DHCP server, and the node must then use DHCP.
    """
    if node_patches.node.custom_links:
        return
    own, leases = node_patches.interface, node_patches.topology.platform.leases
    address = node_patches.node.address
    action, source = ("disables", "DHCP") if leases else ("enables", "the stack file")
    for part, entry, name in named_interfaces(node_patches):
        dhcp = entry.get("dhcp")
        if name.text == own and dhcp and not dhcp.is_empty and bool(parse_boolean(dhcp.text)) is not leases:
            message = f"{action} DHCP on {part.format_value(name)}, which gets {address} from {source}"
            yield node_patches.finding(part, dhcp, message, "remove it")
    facts = node_patches.facts
    for part in node_patches.of_kind("DHCPv4Config") if facts.has_link_documents and not leases else ():
        if part.document.name in (own, facts.addressed_link):
            message = f"enables DHCP on {part.document.name}, which gets {address} from the stack file"
            yield node_patches.finding(part, None, message, "remove it")


def check_vip(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a VIP on a worker, and a VIP on a control plane node that differs from network.vip."""
    vips = node_patches.topology.network.vips
    own = next(
        (part.location_of(entry) for part, entry, _ in _vips(node_patches) if parse_address(entry.text) in vips), ""
    )
    for part, entry, _ in _vips(node_patches):
        address = parse_address(entry.text)
        # The stack file cannot declare a VIP for only the secondary IP family, so a patch may.
        is_secondary_only = not vips and address is not None and address.version != node_patches.topology.family
        shown = f"the VIP {part.format_value(entry)}" if entry.text else "a VIP"
        if not node_patches.node.is_controlplane:
            message = f"assigns {shown} to a worker"
            yield node_patches.finding(part, entry, message, f"move it to {part.control_plane_place}")
        elif address not in vips and not is_secondary_only and not _is_on_other_network(node_patches, entry):
            expected = f"specifies {' and '.join(map(str, vips))}{f' ({own})' if own else ''}" if vips else "has none"
            message = f"sets {shown}, but the stack file {expected}"
            yield node_patches.finding(part, entry, message, "set network.vip in the stack file instead")


def _is_on_other_network(node_patches: NodePatches, vip: Entry) -> bool:
    """Return whether a VIP is in the subnet of a further static address, where network.vip cannot be."""
    address = parse_address(vip.text)
    if address is None or node_patches.topology.network.network_of(address):
        return False
    parsed = (parse_interface(entry.text) for _, entry in _addresses(node_patches))
    interfaces = [interface for interface in parsed if interface]
    is_taken = any(address in node.every_address for node in node_patches.topology.nodes)
    if is_taken or any(address == interface.ip for interface in interfaces):
        return False
    return any(address in interface.network for interface in interfaces)


def check_duplicate_vip(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a VIP that is configured on two links or in two formats, because both would answer for it."""
    assignments: dict[object, tuple[PatchPart, Entry, str]] = {}
    for part, entry, link in _vips(node_patches) if node_patches.node.is_controlplane else ():
        vip = parse_address(entry.text)
        if link and vip in node_patches.topology.network.vips:
            existing = assignments.setdefault(vip, (part, entry, link))
            if link != existing[2]:
                first = f"{existing[0].location_of(existing[1])} already assigns it to {existing[2]}"
                message = f"assigns the VIP {part.format_value(entry)} to {link}, but {first}"
                yield node_patches.finding(part, entry, message, "remove it: the stack file determines the VIP's link")


def _addresses(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry]]:
    for part, entry in interface_entries(node_patches):
        for device in (entry, *entry.items_at("vlans")):
            yield from ((part, item) for item in address_entries(device))
    for part in node_patches.documents_with_kind:
        for item in part.document.root.items_at("addresses"):
            if address := item.get("address"):
                yield part, address


def _vips(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry, str]]:
    """Yield every VIP with its link name, if known. Links in documents never equal those in v1alpha1."""
    for part, entry in interface_entries(node_patches):
        name = entry.get("interface")
        for device in (entry, *entry.items_at("vlans")):
            vip = device.get("vip")
            if vip is not None and not vip.is_empty and vip.get(PATCH) is None:
                link = "" if name is None else name.text if device is entry else f"{name.text}.{vlan_id_of(device)}"
                yield part, vip.get("ip") or vip, link
    for part in node_patches.of_kind(*VIP_DOCUMENTS):
        address, link_entry = part.document.root.get("name"), part.document.root.get("link")
        if address is not None:
            yield part, address, f"{link_entry.text if link_entry else 'a link'} in {part.document.kind}"


def check_custom_links(final: FinalConfig) -> Iterator[Finding]:
    """Reject a node with customLinks whose patches lack the stack file's interface, gateway or VIP.

    Only a node with a static address needs the gateway.
    """
    node, facts = final.node, final.facts
    if not node.custom_links:
        return
    links = list(link_settings(final.configuration))
    static = {address.version for link in links for address in link.addresses if address.ip in node.addresses}
    gateways = [gateway for gateway in facts.gateways if gateway.version in static]
    interface = node.interface or final.topology.network.interface
    for label, variable, expected, actual in (
        ("interface", "link_name", [interface] if interface else [], [link.name for link in links]),
        ("gateway", "gateway", gateways, [gateway for link in links for gateway in link.gateways]),
        ("VIP", "vip", facts.vips, [link.vip for link in links]),
    ):
        for value in map(str, expected):
            if value not in actual:
                message = f"the node has customLinks, but no patch configures the {label} {value}"
                hint = f"use {{{{ facts.{variable} | flow }}}} in the patch for its links, or remove customLinks"
                yield final.finding(message, hint, value=value)


def check_empty_search_domains(node_patches: NodePatches) -> Iterator[Finding]:
    """Warn about an empty list of search domains that Talos drops, so that it does not clear those from DHCP."""
    talos = node_patches.talos
    release = keeps_empty_search_domains.release
    for part, entry in node_patches.fields(*SEARCH_DOMAINS):
        if not isinstance(entry.node, SequenceNode) or entry.items:
            continue
        if part.document.is_main:
            hint = f"to clear the search domains from DHCP, use `{NO_SEARCH_DOMAINS}`, which works from Talos {release}"
            if "resolver-document" in node_patches.topology.versions.without_defaults:
                hint += ", and remove resolver-document from versions.withoutDefaults"
            message = f"{format_path(SEARCH_DOMAINS)}: an empty list has no effect, because Talos drops it"
            yield node_patches.finding(part, entry, message, hint)
        elif applies_dhcp_search_domains(talos) and not keeps_empty_search_domains(talos):
            message = f"{format_path(entry.path)}: an empty list has no effect, because Talos {talos} drops it"
            yield node_patches.finding(part, entry, message, f"use Talos {release} or newer")
