"""Check the MTUs of VLANs, the default routes of links, and link names."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import DEFAULT_METRIC, KIND_BY_INTERFACE_KEY
from talos_stacks.machineconfig.paths import Path, all_at
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.topology.link import DEFAULT_MTU, MAX_LINK_NAME_LENGTH

_LOGICAL_LINK_KINDS = ("VLANConfig", "BondConfig", "BridgeConfig", "DummyLinkConfig", "WireguardConfig", "VRFConfig")
"""Documents that create a link with the document's name."""
_DEVICES = ("machine", "network", "interfaces", "*")
_Mtu = tuple[int, str, Path]
"""An MTU in bytes, with the document title and path that set it."""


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
        gateway, destination = (
            str(route.get("gateway") or ""),
            str(route.get("network") or route.get("destination") or ""),
        )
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
    """Yield every route with its document title and path."""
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
    """Yield the name, the parent's name, the MTU and the parent's MTU of every VLAN that sets an MTU."""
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
