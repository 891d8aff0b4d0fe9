"""Links that are made on others: a VLAN, and the link that carries its packets."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.paths import Path, all_at
from talos_stacks.topology.link import ETHERNET, LONGEST_NAME

_NAMED = ("VLANConfig", "BondConfig", "BridgeConfig", "DummyLinkConfig", "WireguardConfig", "VRFConfig")
"""Documents that make a link of their name."""
_DEVICES = ("machine", "network", "interfaces", "*")
_METRIC = 1024
"""Of a route that names none."""
_Mtu = tuple[int, str, Path]
"""Bytes, with the document and path that say it."""


def carries_its_vlans(final: Final) -> Iterator[Finding]:
    """No VLAN has larger packets than the link it is on: the kernel refuses it, and the VLAN is missing."""
    parents = _parents(final)
    for name, parent, (mtu, title, path) in _vlans(final):
        below, document, place = parents.get(parent, (ETHERNET, "", ()))
        if mtu > below:
            said = f"in {final.place_of(place, document)}" if document else "where nothing says more"
            message = f"VLAN {name} has an MTU of {mtu} on {parent}, which has {below} {said}"
            cure = f"give it {below} or less, or {parent} {mtu}"
            yield final.finding(message, cure, title=title, path=path, value=str(mtu))


def has_default_routes_apart(final: Final) -> Iterator[Finding]:
    """Of default routes of one family and metric the kernel takes the first alone: the other link has none."""
    known: dict[tuple[bool, int], tuple[str, str, Path]] = {}
    for title, path, route in _routes(final):
        gateway, to = str(route.get("gateway") or ""), str(route.get("network") or route.get("destination") or "")
        if not gateway or to not in ("", "0.0.0.0/0", "::/0") or route.get("table") not in (None, "", "main"):
            continue
        metric = route.get("metric") or _METRIC
        first = known.setdefault((":" in gateway, metric), (gateway, title, path))
        if first[0] != gateway and (first[1], first[2][:-1]) != (title, path[:-1]):  # on one link another check says it
            place = final.place_of(first[2], first[1])
            message = f"is a second default route, by {gateway}, with the metric of the one by {first[0]} ({place})"
            yield final.finding(message, f"leave it out, or give it a metric above {metric}", title=title, path=path)


def has_names_that_the_kernel_takes(final: Final) -> Iterator[Finding]:
    """A link with a longer name is never made, and its addresses are missing."""
    for document in final.configuration.documents:
        if document.kind in _NAMED and len(document.name) > LONGEST_NAME:
            message = f"makes a link with the name {document.name}, and the kernel takes {LONGEST_NAME} characters"
            yield final.finding(message, "give it a shorter one", title=document.title, path=("name",))


def _routes(final: Final) -> Iterator[tuple[str, Path, dict[str, Any]]]:
    """Every route, with the document and path that say it."""
    yield from final.all_at(*_DEVICES, "routes", "*")
    yield from final.all_at(*_DEVICES, "vlans", "*", "routes", "*")
    yield from final.all_at("routes", "*", kinds=("LinkConfig", *_NAMED))


def _parents(final: Final) -> dict[str, _Mtu]:
    """The MTU of every link that names one."""
    found: dict[str, _Mtu] = {}
    for title, path, device in final.all_at(*_DEVICES):
        if device.get("mtu"):
            found[_name(device)] = device["mtu"], title, (*path, "mtu")
    for document in final.configuration.documents:
        if document.values.get("mtu") and document.name:
            found[document.name] = document.values["mtu"], document.title, ("mtu",)
    return found


def _vlans(final: Final) -> Iterator[tuple[str, str, _Mtu]]:
    """Every VLAN that names its MTU, with the name of the link it is on."""
    for title, path, device in final.all_at(*_DEVICES):
        for below, vlan in all_at(device, "vlans", "*"):
            if vlan.get("mtu"):
                yield str(vlan.get("vlanId")), _name(device), (vlan["mtu"], title, (*path, *below, "mtu"))
    for document in final.configuration.of_kind("VLANConfig"):
        if document.values.get("mtu"):
            parent = str(document.values.get("parent", ""))
            yield document.name, parent, (document.values["mtu"], document.title, ("mtu",))


def _name(device: dict[str, object]) -> str:
    return str(device.get("interface") or "the selected interface")
