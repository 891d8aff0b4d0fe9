"""Links of the stack file in Talos's words: as interfaces of machine.network, or in documents."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.topology import Node
from talos_stacks.topology.extra_links import Addressed, OtherLink, SelectedPort
from talos_stacks.topology.link import Bond, vlan_name

_BEHIND = 2048
"""The metric of a default route that comes by DHCP: Talos gives the node's own 1024."""
_SELECTORS = {"mac": "hardwareAddr", "bus_path": "busPath", "driver": "driver"}
_IN_CEL = {"mac": "mac(link.hardware_addr)", "bus_path": "link.bus_path", "driver": "link.driver"}


def ports_of(bond: Bond, prefix: str = "port") -> list[dict[str, str]]:
    """The ports of a bond: a name for each, and what selects it, in CEL."""
    return [
        {"name": f"{prefix}{number}", "selector": f"link.bus_path == {json.dumps(port)}"}
        for number, port in enumerate(bond.members)
    ]


def options_of(bond: Bond, ports: list[dict[str, str]] | None = None) -> dict[str, object]:
    """The options of a bond by Talos's names; those of a document, where the ``ports`` are links."""
    options: dict[str, object] = bond.model_dump(by_alias=True, exclude_none=True, exclude={"members"})
    if ports is None:
        return options
    mode = options.pop("mode")
    defaults = {"updelay": 0, "downdelay": 0}  # the kernel's
    return {"links": [port["name"] for port in ports], "bondMode": mode, **options, **defaults}


def interfaces(node: Node) -> list[dict[str, Any]]:
    """Return the other links of a node as machine.network.interfaces has them."""
    return [_interface(name, link) for name, link in node.other_links.items()]


def _interface(name: str, link: OtherLink) -> dict[str, Any]:
    port = {_SELECTORS[key]: value for key, value in _selected(link.port)} if link.port else {}
    bond, bridge = link.bond, link.bridge
    vlans = [{"vlanId": vlan.id, **_fields(vlan)} for vlan in link.vlans]
    return {
        **({"deviceSelector": port} if port else {"interface": name}),
        **({"bond": _with_selectors(bond)} if bond else {}),
        **({"bridge": {"interfaces": [*bridge.ports], "stp": {"enabled": bridge.stp}}} if bridge else {}),
        **({"dummy": True} if link.dummy else {}),
        **_fields(link),
        **({"vlans": vlans} if vlans else {}),
    }


def _with_selectors(bond: Bond) -> dict[str, object]:
    return {"deviceSelectors": [{"busPath": port} for port in bond.members], **options_of(bond)}


def _fields(of: Addressed) -> dict[str, Any]:
    """What a link and a VLAN have in common."""
    dhcp = {"dhcp": True, "dhcpOptions": {"routeMetric": _BEHIND}} if of.dhcp else {}
    routes = [{"network": str(route.to), "gateway": str(route.via)} for route in of.routes]
    return {
        **({"mtu": of.mtu} if of.mtu else {}),
        **dhcp,
        **({"addresses": [*map(str, of.addresses)]} if of.addresses else {}),
        **({"routes": routes} if routes else {}),
    }


def documents(node: Node, own: str | None) -> Iterator[dict[str, Any]]:
    """Yield the documents of a node's other links. Its ``own`` is described elsewhere, but for further VLANs."""
    for name, link in node.other_links.items():
        if link.port:
            match = " && ".join(f"{_IN_CEL[key]} == {json.dumps(value)}" for key, value in _selected(link.port))
            yield _alias(name, match)
        ports = ports_of(link.bond, f"{name}-port") if link.bond else []
        yield from (_alias(port["name"], port["selector"]) for port in ports)
        if name != own:
            kind, options = _kind(link, ports)
            yield from _document({"kind": kind, "name": name, **options}, link)
        for vlan in link.vlans:
            head = {"kind": "VLANConfig", "name": vlan_name(name, vlan.id), "parent": name, "vlanID": vlan.id}
            yield from _document(head, vlan)


def _alias(name: str, match: str) -> dict[str, Any]:
    return {"kind": "LinkAliasConfig", "name": name, "selector": {"match": match}}


def _kind(link: OtherLink, ports: list[dict[str, str]]) -> tuple[str, dict[str, Any]]:
    if link.bond:
        return "BondConfig", options_of(link.bond, ports)
    if link.bridge:
        return "BridgeConfig", {"links": [*link.bridge.ports], "stp": {"enabled": link.bridge.stp}}
    return "DummyLinkConfig" if link.dummy else "LinkConfig", {}


def _document(head: Mapping[str, Any], of: Addressed) -> Iterator[dict[str, Any]]:
    routes = [{"destination": str(route.to), "gateway": str(route.via)} for route in of.routes]
    yield {
        **head,
        **({"mtu": of.mtu} if of.mtu else {}),
        **({"addresses": [{"address": str(each)} for each in of.addresses]} if of.addresses else {}),
        **({"routes": routes} if routes else {}),
    }
    if of.dhcp:
        yield {"kind": "DHCPv4Config", "name": head["name"], "routeMetric": _BEHIND}


def _selected(port: SelectedPort) -> Iterator[tuple[str, str]]:
    """What selects a port; Talos writes hardware addresses in small letters, and compares them as text."""
    given = ((key, value) for key, value in port if value is not None)
    return ((key, value.lower() if key == "mac" else value) for key, value in given)
