"""Convert the stack file's links to Talos config, as machine.network.interfaces entries or as documents."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.topology import Node
from talos_stacks.topology.extra_links import Addressed, OtherLink, SelectedPort
from talos_stacks.topology.link import Bond, vlan_name

_DHCP_ROUTE_METRIC = 2048
"""The metric of a default route from DHCP. It ranks below the node's own default route, which has 1024."""
_SELECTORS = {"mac": "hardwareAddr", "bus_path": "busPath", "driver": "driver"}
_CEL_FIELDS = {"mac": "mac(link.hardware_addr)", "bus_path": "link.bus_path", "driver": "link.driver"}


def bond_members(bond: Bond, prefix: str = "port") -> list[dict[str, str]]:
    """Return a generated name and a CEL selector for each member of a bond."""
    return [
        {"name": f"{prefix}{number}", "selector": f"link.bus_path == {json.dumps(port)}"}
        for number, port in enumerate(bond.members)
    ]


def bond_settings(bond: Bond, ports: list[dict[str, str]] | None = None) -> dict[str, object]:
    """Return a bond's options under Talos's names. With ``ports``, use the BondConfig document format."""
    options: dict[str, object] = bond.model_dump(by_alias=True, exclude_none=True, exclude={"members"})
    if ports is None:
        return options
    mode = options.pop("mode")
    defaults = {"updelay": 0, "downdelay": 0}  # the kernel defaults
    return {"links": [port["name"] for port in ports], "bondMode": mode, **options, **defaults}


def as_interfaces(node: Node) -> list[dict[str, Any]]:
    """Return a node's additional links as machine.network.interfaces entries."""
    return [_interface(name, link) for name, link in node.other_links.items()]


def _interface(name: str, link: OtherLink) -> dict[str, Any]:
    port = {_SELECTORS[key]: value for key, value in _selector_terms(link.port)} if link.port else {}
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
    return {"deviceSelectors": [{"busPath": port} for port in bond.members], **bond_settings(bond)}


def _fields(link: Addressed) -> dict[str, Any]:
    """Return the v1alpha1 fields that links and VLANs have in common."""
    dhcp = {"dhcp": True, "dhcpOptions": {"routeMetric": _DHCP_ROUTE_METRIC}} if link.dhcp else {}
    routes = [{"network": str(route.to), "gateway": str(route.via)} for route in link.routes]
    return {
        **({"mtu": link.mtu} if link.mtu else {}),
        **dhcp,
        **({"addresses": [*map(str, link.addresses)]} if link.addresses else {}),
        **({"routes": routes} if routes else {}),
    }


def as_documents(node: Node, primary: str | None) -> Iterator[dict[str, Any]]:
    """Yield the documents for a node's additional links. For the ``primary`` link, yield only its extra VLANs."""
    for name, link in node.other_links.items():
        if link.port:
            match = " && ".join(
                f"{_CEL_FIELDS[key]} == {json.dumps(value)}" for key, value in _selector_terms(link.port)
            )
            yield _alias(name, match)
        ports = bond_members(link.bond, f"{name}-port") if link.bond else []
        yield from (_alias(port["name"], port["selector"]) for port in ports)
        if name != primary:
            kind, options = _kind(link, ports)
            yield from _document({"kind": kind, "name": name, **options}, link)
        for vlan in link.vlans:
            head = {"kind": "VLANConfig", "name": vlan_name(name, vlan.id), "parent": name, "vlanID": vlan.id}
            yield from _document(head, vlan)


def _alias(name: str, match: str) -> dict[str, Any]:
    return {"kind": "LinkAliasConfig", "name": name, "selector": {"match": match}}


def _kind(link: OtherLink, ports: list[dict[str, str]]) -> tuple[str, dict[str, Any]]:
    if link.bond:
        return "BondConfig", bond_settings(link.bond, ports)
    if link.bridge:
        return "BridgeConfig", {"links": [*link.bridge.ports], "stp": {"enabled": link.bridge.stp}}
    return "DummyLinkConfig" if link.dummy else "LinkConfig", {}


def _document(head: Mapping[str, Any], link: Addressed) -> Iterator[dict[str, Any]]:
    routes = [{"destination": str(route.to), "gateway": str(route.via)} for route in link.routes]
    yield {
        **head,
        **({"mtu": link.mtu} if link.mtu else {}),
        **({"addresses": [{"address": str(address)} for address in link.addresses]} if link.addresses else {}),
        **({"routes": routes} if routes else {}),
    }
    if link.dhcp:
        yield {"kind": "DHCPv4Config", "name": head["name"], "routeMetric": _DHCP_ROUTE_METRIC}


def _selector_terms(port: SelectedPort) -> Iterator[tuple[str, str]]:
    """Yield a port's selector terms. MAC addresses are lowercased, because Talos compares them as text."""
    terms = ((key, value) for key, value in port if value is not None)
    return ((key, value.lower() if key == "mac" else value) for key, value in terms)
