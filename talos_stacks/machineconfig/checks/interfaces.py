"""Check that each network interface is configured once, and check its name, MTU and default route."""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.addresses import parse_address
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import DEFAULT_METRIC, INTERFACES, KIND_BY_INTERFACE_KEY, VIRTUAL_KINDS
from talos_stacks.machineconfig.model import Entry
from talos_stacks.machineconfig.paths import Path, all_at
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import ScalarNode, scalar_value
from talos_stacks.topology.links import DEFAULT_MTU, MAX_LINK_NAME_LENGTH
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

_PHYSICAL_LINK_KINDS = ("LinkConfig", "DHCPv4Config", "DHCPv6Config")
_LINK_NAME_KEYS = {
    **dict.fromkeys(_PHYSICAL_LINK_KINDS, "name"),
    "VLANConfig": "parent",
    **dict.fromkeys(VIP_DOCUMENTS, "link"),
}
"""The key with which a document refers to a link that it does not create."""
_MAC_KEYS = (("hardwareAddr",), ("permanentAddr",))
_LOGICAL_LINK_KINDS = (
    *("VLANConfig", "BondConfig", "BridgeConfig", "DummyLinkConfig", "WireguardConfig", "VRFConfig"),
    *VIRTUAL_KINDS,
)
"""Documents that create a link with the document's name."""
_DEVICES = ("machine", "network", "interfaces", "*")
_Mtu = tuple[int, str, Path]
"""An MTU in bytes, with the document title and path that set it."""


def check_duplicate_interfaces(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject an interface listed twice in one list, or two entries with the same deviceSelector that set the same key.

    Talos does not merge entries that use a deviceSelector.
    """
    selected: dict[str, list[tuple[PatchPart, Entry]]] = {}
    for part, interfaces in node_patches.fields(*INTERFACES):
        yield from _duplicate_names(node_patches, part, interfaces.retained_items, "interface", lambda name: name.text)
        for entry in interfaces.retained_items:
            selector = entry.get("deviceSelector")
            if selector is not None:
                others = selected.setdefault(_comparable(selector), [])
                yield from _conflicting_settings(node_patches, part, entry, others)
                others.append((part, entry))


def check_duplicate_vlans(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a VLAN that is listed twice on one interface, or defined by two documents with different names."""
    for part, entry in interface_entries(node_patches):
        yield from _duplicate_names(node_patches, part, entry.items_at("vlans"), "vlanId", _number)
    first_by_vlan: dict[str, PatchPart] = {}
    for part in node_patches.of_kind("VLANConfig"):
        for vlan in [*_link_names(part)][1:]:
            first = first_by_vlan.setdefault(vlan, part)
            if first.document.name != part.document.name:
                message = f"{part.title} defines VLAN {vlan}, which {first.title} already defines at {first.location}"
                yield node_patches.finding(part, None, message, "merge the two documents")


def check_interface_names(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject an interface name that the platform's kernel does not use, or that the node does not have."""
    platform, existing = node_patches.topology.platform, node_patches.node.interfaces
    named = [(part, name) for part, _, name in named_interfaces(node_patches)]
    named += link_uses(node_patches)
    named += [(part, port) for part, _, ports in links_with_members(node_patches) for port in ports]
    for part, name in named:
        if not platform.has_interfaces_like(name.text):
            message = (
                f"no interface {part.format_value(name)} on {platform.kind}, where interfaces are named eth0, eth1, ..."
            )
            yield node_patches.finding(part, name, message, f"use {platform.default_interface} or another ethN name")
        elif existing and re.fullmatch("eth[0-9]+", name.text) and name.text not in existing:
            message = f"{node_patches.node.name} has no interface {part.format_value(name)}, only {', '.join(existing)}"
            yield node_patches.finding(part, name, message, "use one of those, or add an interface to the node")


def check_name_and_selector(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject an interface that is configured both by its name and by a selector or an alias."""
    yield from _selected_entries(node_patches)
    yield from _aliased_links(node_patches)


def _selected_entries(node_patches: NodePatches) -> Iterator[Finding]:
    named = _physical(node_patches, "interface")
    for part, entry in _physical(node_patches, "deviceSelector"):
        if named and _is_primary_interface(node_patches, entry):
            other, first = named[0]
            name = first.get("interface")
            shown = other.format_value(name) if name else ""
            message = (
                f"selects the interface that {other.location_of(first)} names {shown}:"
                " Talos would treat the entries as two interfaces and apply both"
            )
            yield node_patches.finding(part, entry, message, f"use interface: {shown} instead of deviceSelector")


def _aliased_links(node_patches: NodePatches) -> Iterator[Finding]:
    """Report the first document that configures the primary link under an alias, which hides it from own-link."""
    aliases, own = link_aliases(node_patches), node_patches.interface
    if not aliases or node_patches.node.custom_links or own in aliases:
        return
    if "pci" in node_patches.node.model_fields_set:  # the alias may name a network card that is passed through
        return
    generated = {document["name"] for document in node_patches.facts.other_links}
    named = [part.location for part in node_patches.of_kind("LinkConfig") if part.document.name == own]
    named += [part.location_of(entry) for part, entry, name in named_interfaces(node_patches) if name.text == own]
    alias_names = "|".join(re.escape(alias).replace("%d", "[0-9]+") for alias in aliases.keys() - generated)
    members = [(part, port) for part, _, ports in links_with_members(node_patches) for port in ports]
    for part, name in (*link_uses(node_patches), *members) if named and alias_names else ():
        if re.fullmatch(alias_names, name.text) and _is_primary_interface(node_patches, part.document.root):
            message = f"{part.format_value(name)} is an alias of the interface that {named[0]} names {own}"
            yield node_patches.finding(part, name, message, f"use {own} instead of the alias")
            return


def check_mixed_formats(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a link or DHCP document for an interface or VLAN that machine.network.interfaces also configures."""
    named: dict[str, tuple[PatchPart, Entry]] = {}
    for part, entry, name in named_interfaces(node_patches):
        named.setdefault(name.text, (part, entry))
        for vlan in entry.items_at("vlans"):
            named.setdefault(f"{name.text}.{vlan_id_of(vlan)}", (part, vlan))
    for part in node_patches.of_kind(
        "LinkConfig", "DHCPv4Config", "DHCPv6Config", "BondConfig", "VLANConfig", "BridgeConfig"
    ):
        duplicate = next((link for link in _link_names(part) if link in named), None)
        if duplicate is not None:
            other, entry = named[duplicate]
            message = f"{part.title} configures an interface that {other.location_of(entry)} also configures"
            yield node_patches.finding(part, None, message, "configure the interface in one place")


def _link_names(part: PatchPart) -> Iterator[str]:
    """Yield the names of a document's link: its own name and, for a VLAN, PARENT.ID."""
    yield part.document.name
    parent, number = part.document.root.get("parent"), part.document.root.get("vlanID")
    if parent is not None and number is not None:
        yield f"{parent.text}.{_number(number)}"


def interface_entries(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry]]:
    for part, interfaces in node_patches.fields(*INTERFACES):
        for entry in interfaces.retained_items:
            yield part, entry


def named_interfaces(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry, Entry]]:
    for part, entry in interface_entries(node_patches):
        name = entry.get("interface")
        if name is not None:
            yield part, entry, name


def link_aliases(node_patches: NodePatches) -> dict[str, tuple[PatchPart, Entry]]:
    """Return the selector of each link alias by its name, with the last document that sets it."""
    parts = node_patches.of_kind("LinkAliasConfig")
    return {
        part.document.name: (part, match) for part in parts if (match := part.document.root.get("selector", "match"))
    }


def link_uses(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the name of each link to which a document gives settings, DHCP, a VLAN or a VIP."""
    for part in node_patches.of_kind(*_LINK_NAME_KEYS):
        if name := part.document.root.get(_LINK_NAME_KEYS[part.document.kind]):
            yield part, name


def links_with_members(node_patches: NodePatches) -> Iterator[tuple[PatchPart, str, tuple[Entry, ...]]]:
    for part, entry in interface_entries(node_patches):
        name = entry.get("interface")
        for kind in ("bond", "bridge"):
            if members := entry.items_at(kind, "interfaces"):
                yield part, part.format_value(name) if name else f"a {kind}", members
    for part in node_patches.of_kind("BondConfig", "BridgeConfig", "VRFConfig"):
        yield part, part.title, part.document.root.items_at("links")


def address_entries(link: Entry) -> tuple[Entry, ...]:
    cidr = link.get("cidr")
    return (*(item.get("address") or item for item in link.items_at("addresses")), *([cidr] if cidr else ()))


def vlan_id_of(vlan: Entry) -> object:
    """Return a VLAN's ID as Talos decodes it, whatever its notation, or None if it has none."""
    return _number(vlan.get("vlanId"))


def _number(entry: Entry | None) -> object:
    if entry is None:
        return None
    try:
        return scalar_value(entry.node) if isinstance(entry.node, ScalarNode) else entry.text
    except ConfigError:  # another check reports this
        return entry.text


def _duplicate_names(
    node_patches: NodePatches, part: PatchPart, items: Iterable[Entry], key: str, name_of: Callable[[Entry], object]
) -> Iterator[Finding]:
    """Report the list items whose name repeats an earlier one. ``name_of`` decodes the name found under ``key``."""
    first_by_name: dict[object, Entry] = {}
    for item in items:
        name = item.get(key)
        if name is not None and (first := first_by_name.setdefault(name_of(name), item)) is not item:
            label = "VLAN" if key == "vlanId" else key
            message = f"{label} {part.format_value(name)} appears twice in one list, first at {part.location_of(first)}"
            yield node_patches.finding(part, item, message, "merge the two entries", called=name)


def _conflicting_settings(
    node_patches: NodePatches, part: PatchPart, entry: Entry, others: list[tuple[PatchPart, Entry]]
) -> Iterator[Finding]:
    """Report a setting that two entries with the same selector both set. Talos applies both, so additions are fine."""
    for other, first in others:
        shared = sorted(set(_settings(entry)) & set(_settings(first)))
        if shared:
            message = (
                f"two entries with the same deviceSelector both set {shared[0][0]} (first at"
                f" {other.location_of(first)}), and Talos does not merge them"
            )
            yield node_patches.finding(part, entry, message, "configure the interface in one place")
            return


def _settings(entry: Entry) -> Iterator[tuple[str, str]]:
    """Yield what an entry sets: each item of a list, and the key of any other value."""
    for child in entry.keys:
        key = str(child.path[-1])
        if key != "deviceSelector":
            items = [(key, _comparable(item.get("vlanId") or item)) for item in child.items]
            yield from items or [(key, "")]


def _comparable(entry: Entry) -> str:
    """Normalize an entry for comparison. MAC addresses are case-insensitive."""
    texts = [(child.path[len(entry.path) :], child.text) for child in entry.walk()]
    return str(sorted((str(path), text.lower() if path[-1:] in _MAC_KEYS else text) for path, text in texts))


def _physical(node_patches: NodePatches, key: str) -> list[tuple[PatchPart, Entry]]:
    return [
        (part, entry)
        for part, entry in interface_entries(node_patches)
        if entry.get(key) is not None and not any(map(entry.get, KIND_BY_INTERFACE_KEY))
    ]


def _is_primary_interface(node_patches: NodePatches, entry: Entry) -> bool:
    if len(node_patches.node.interfaces) == 1 or entry.get("vip") is not None:
        return True
    addresses = [parse_address(item.text) for item in address_entries(entry)]
    return any(
        address in network for address in addresses if address for network in node_patches.topology.network.nodes
    )


def check_vlan_mtu(final: FinalConfig) -> Iterator[Finding]:
    """Reject a VLAN whose MTU exceeds that of its parent link, because the kernel does not create it."""
    for name, parent, (mtu, title, path), parent_source in _vlans(final):
        parent_mtu, document, parent_path = parent_source or (DEFAULT_MTU, "", ())
        if mtu > parent_mtu and not (document and final.is_secret_at(document, parent_path, parent_mtu)):
            source = f"in {final.source_of(parent_path, document)}" if document else "by default"
            message = f"VLAN {name} has MTU {mtu}, but its parent {parent} has {parent_mtu} {source}"
            hint = f"lower the VLAN's MTU to {parent_mtu} or less, or raise the MTU of {parent} to {mtu}"
            yield final.finding(message, hint, title=title, path=path, value=str(mtu))


def check_default_routes(final: FinalConfig) -> Iterator[Finding]:
    """Reject two default routes with the same IP family and metric, because the kernel installs only the first."""
    defaults: dict[tuple[bool, int], tuple[str, str, Path]] = {}
    for title, path, route in routes_of(final):
        gateway = str(route.get("gateway") or "")
        destination = str(route.get("network") or route.get("destination") or "")
        if not gateway or destination not in ("", "0.0.0.0/0", "::/0") or route.get("table") not in (None, "", "main"):
            continue
        metric = route.get("metric") or DEFAULT_METRIC
        first = defaults.setdefault((":" in gateway, metric), (gateway, title, path))
        if first[0] != gateway and (first[1], first[2][:-1]) != (title, path[:-1]):  # own-link covers a single link
            source = final.source_of(first[2], first[1])
            message = f"a second default route via {gateway} has the same metric as the one via {first[0]} ({source})"
            yield final.finding(message, f"remove it, or set a metric above {metric}", title=title, path=path)


def check_link_names(final: FinalConfig) -> Iterator[Finding]:
    """Reject a link name that is too long for the kernel, because the link and its addresses are never created."""
    names = list(final.all_at("name", kinds=_LOGICAL_LINK_KINDS))
    for title, path, device in final.all_at(*_DEVICES):
        if any(map(device.get, KIND_BY_INTERFACE_KEY)):
            names.append((title, (*path, "interface"), device.get("interface", "")))
    for title, path, name in names:
        if len(name) > MAX_LINK_NAME_LENGTH and not has_placeholder(name):
            message = f"link name {name} is longer than the kernel limit of {MAX_LINK_NAME_LENGTH} characters"
            yield final.finding(message, "use a shorter name", title=title, path=path)


def routes_of(final: FinalConfig) -> Iterator[tuple[str, Path, dict[str, Any]]]:
    yield from final.all_at(*_DEVICES, "routes", "*")
    yield from final.all_at(*_DEVICES, "vlans", "*", "routes", "*")
    yield from final.all_at("routes", "*", kinds=("LinkConfig", *_LOGICAL_LINK_KINDS))


def _link_mtus(final: FinalConfig) -> dict[str, _Mtu]:
    """Return the MTU of every link that sets one, or that inherits one from the links below it."""
    mtus: dict[str, _Mtu] = {}
    lower_links: dict[str, list[str]] = {}
    for title, path, device in final.all_at(*_DEVICES):
        lower_links[_name(device)] = (device.get("bridge") or {}).get("interfaces") or []
        if device.get("mtu"):
            mtus[_name(device)] = device["mtu"], title, (*path, "mtu")
    for document in final.configuration.documents:
        if document.kind == "VLANConfig":
            lower_links[document.name] = [document.values.get("parent", "")]
        elif document.kind == "BridgeConfig":
            lower_links[document.name] = document.values.get("links") or []
        if document.values.get("mtu") and document.name:
            mtus[document.name] = document.values["mtu"], document.title, ("mtu",)
    for name, lower in lower_links.items():
        if name not in mtus and lower and all(link in mtus for link in lower):
            mtus[name] = min((mtus[link] for link in lower), key=lambda mtu: mtu[0])
    return mtus


def _vlans(final: FinalConfig) -> Iterator[tuple[str, str, _Mtu, _Mtu | None]]:
    mtus = _link_mtus(final)
    for title, path, device in final.all_at(*_DEVICES):
        parent = _name(device)
        parent_mtu = mtus.get(parent)
        if device.get("mtu"):  # all entries with a selector have the same name
            parent_mtu = device["mtu"], title, (*path, "mtu")
        for below, vlan in all_at(device, "vlans", "*"):
            if vlan.get("mtu"):
                yield str(vlan.get("vlanId")), parent, (vlan["mtu"], title, (*path, *below, "mtu")), parent_mtu
    for document in final.configuration.of_kind("VLANConfig"):
        if document.values.get("mtu"):
            parent = str(document.values.get("parent", ""))
            yield document.name, parent, (document.values["mtu"], document.title, ("mtu",)), mtus.get(parent)


def _name(device: dict[str, object]) -> str:
    return str(device.get("interface") or "the selected interface")
